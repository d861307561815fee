# Targets that people know from other controllers; each is one line over cargo, kubectl or docker.

# The local name in deploy/manager.yaml. There is no public image yet.
LOCAL := flagship:0.1.0
IMG ?= $(LOCAL)
KUBECTL ?= kubectl
DOCKER ?= docker
# The platform of the nodes, linux/amd64 or linux/arm64. By default, this machine's processor.
PLATFORM :=
platform = $(if $(PLATFORM),--platform $(PLATFORM))
HOST = $(shell rustc -vV | sed -n 's/^host: //p')
rust_target_linux/amd64 := x86_64-unknown-linux-gnu
rust_target_linux/arm64 := aarch64-unknown-linux-gnu
image_target = $(if $(PLATFORM),$(or $(rust_target_$(PLATFORM)),$(error PLATFORM must be linux/amd64 or linux/arm64)),$(HOST))
PROFILE ?= release
CARGO_TARGET_DIR ?= target
static = $(abspath $(CARGO_TARGET_DIR))/$(1)/$(PROFILE:dev=debug)
# What a release is built for, and where its files go.
TARGETS ?= x86_64-unknown-linux-gnu aarch64-unknown-linux-gnu
DIST ?= dist/release

.DEFAULT_GOAL := help
.PHONY: help docker-build docker-build-scratch docker-build-quick docker-push install deploy undeploy uninstall build-installer release

help: ## Show this
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "%-22s%s\n", $$1, $$2 }' $(MAKEFILE_LIST)

docker-build: ## Build the image IMG for PLATFORM in a container (pulls the rust image); also on macOS
	$(DOCKER) build $(platform) -t $(IMG) .

# The static binaries for a target. Those of another processor are linked by its gcc, under the name that Debian gives it.
static-%:
	$(if $(findstring linux,$(HOST)),,$(error this builds a Linux binary and needs Linux; use: make docker-build PLATFORM=linux/amd64 or linux/arm64))
	RUSTFLAGS="-C target-feature=+crt-static" cargo build --profile $(PROFILE) --locked --target $* -p flagship -p flagship-guard \
	  $(if $(filter $(HOST),$*),,--config 'target.$*.linker="$(subst -unknown,,$*)-gcc"')

docker-build-scratch: ## Build the image IMG for PLATFORM with this machine's Rust, without a registry; Linux only
	$(MAKE) --no-print-directory static-$(image_target)
	tar -c -C deploy Dockerfile.scratch -C "$(call static,$(image_target))" flagship flagship-guard | $(DOCKER) build $(platform) -f Dockerfile.scratch -t $(IMG) -

docker-build-quick: ## Build, load into the harness's kind clusters, roll the daemons; objects stay as they are
	cargo run --bin clusters -- --provider kind --reload

docker-push: ## Push the image IMG
	$(DOCKER) push $(IMG)

install: ## Install the CRD in the current context
	$(KUBECTL) apply -f deploy/crds

deploy: ## Install everything in the current context, with the image IMG
	sed 's|image: $(LOCAL)|image: $(IMG)|' deploy/install.yaml | $(KUBECTL) apply -f -

undeploy: ## Remove the daemon, but keep MultiClusters, payloads and certificates (docs/install.md)
	$(KUBECTL) delete --ignore-not-found -f deploy/manager.yaml
	@echo 'A guarded payload stops. Any other keeps running unmanaged. If the fleet has other members, one of them starts a second copy after 30 s: see docs/install.md.'

uninstall: ## Remove everything; fails while MultiClusters exist
	KUBECTL="$(KUBECTL)" sh deploy/uninstall.sh

build-installer: ## Write dist/install.yaml with the image IMG; also regenerates deploy/install.yaml
	UPDATE=1 cargo test --quiet -p flagship-k8s-api
	mkdir -p dist && sed 's|image: $(LOCAL)|image: $(IMG)|' deploy/install.yaml > dist/install.yaml

release: ## Write all files of a release to DIST; URL is where they will be published (docs/dev/release.md)
	deploy/release.sh --check "$(DIST)" "$(IMG)" "$(URL)"
	$(MAKE) --no-print-directory $(TARGETS:%=static-%)
	deploy/release.sh "$(DIST)" "$(IMG)" "$(URL)" $(foreach target,$(TARGETS),"$(target)=$(call static,$(target))/flagship")
