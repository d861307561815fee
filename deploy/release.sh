#!/usr/bin/env bash
# Packs static binaries into the files of a release, and publishes nothing. `make release` builds them and calls this:
#
#   deploy/release.sh DIRECTORY IMAGE URL TARGET=BINARY...  flagship-guard must be next to each BINARY
#   deploy/release.sh --check DIRECTORY IMAGE URL           says what is missing, before the long builds
set -euo pipefail
cd "$(dirname "$0")/.."

fail() { echo "release: $*" >&2; exit 1; }

check=false
if [ "${1:-}" = --check ]; then check=true; shift; fi
[ $# -ge 3 ] || fail 'call this through: make release'
dist=$1 image=$2 url=${3%/}
shift 3
[ -n "$url" ] || fail 'krew has to know where the archives will be published: make release URL=ADDRESS'
[[ $image =~ ^[a-z0-9][A-Za-z0-9._:/-]*:[A-Za-z0-9._-]+$ ]] || fail "IMG is not NAME:TAG: $image"
for tool in cargo git jq helm buildah; do command -v $tool >/dev/null || fail "$tool is not in PATH"; done
[ -z "$(git status --porcelain)" ] || fail 'commit your changes first: the source archive is made of the last commit'
[ ! -e "$dist" ] || fail "$dist already exists: remove it, or set another DIST"
if $check; then exit; fi

version=$(cargo metadata --no-deps --format-version 1 | jq -r '.packages[] | select(.name == "flagship").version')
name=flagship-$version
# Archives and images carry the time of the commit, so that the same binaries give the same files.
time=$(git log -1 --format=%ct)
work=$(mktemp -d)
trap 'chmod -R u+w "$work"; rm -rf "$work"' EXIT
out=$work/out
mkdir "$out"

# With a store of its own, which needs no engine and leaves the user's images alone.
images() { buildah --root "$work/images" --runroot "$work/run" --storage-driver vfs "$@"; }

# The crates in the binaries of a target, as CycloneDX. Cargo.lock would also name those of the tests and other systems.
sbom() {
  cargo tree --locked --package flagship --package flagship-guard --target "$1" --edges normal,no-proc-macro --prefix none --format '{p}|{l}|' |
    jq --raw-input --null-input '
      [inputs | capture("^(?<name>\\S+) v(?<version>[^ |]+)(?<path>.*)\\|(?<license>.*)\\|") | {
        type: "library", name, version,
        # Our own crates are not those of the same name in the registry.
        purl: "pkg:\(if .path == "" then "cargo" else "generic" end)/\(.name)@\(.version | @uri)",
        licenses: [.license | select(. != "") | {expression: gsub(" ?/ ?"; " OR ")}]
      }] | {
        bomFormat: "CycloneDX", specVersion: "1.5", version: 1,
        metadata: {component: (.[0] | .type = "application")}, components: (.[1:] | unique)
      }'
}

cat >"$out/vip-multicluster.yaml" <<YAML
apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: vip-multicluster
spec:
  version: v$version
  shortDescription: Fail a workload over between clusters
  description: |
    Installs and operates Flagship, which runs a workload in one of several
    Kubernetes clusters and moves it to another when that cluster fails.
  platforms:
YAML

for build in "$@"; do
  target=${build%%=*}
  case $target in
  x86_64-*-linux-*) arch=amd64 ;;
  aarch64-*-linux-*) arch=arm64 ;;
  *) fail "no platform is known for $target" ;;
  esac
  file=$name-linux-$arch
  install -D -m 755 "${build#*=}" "$work/$arch/flagship"
  install -m 755 "$(dirname "${build#*=}")/flagship-guard" "$work/$arch"
  install -m 644 LICENSE README.md "$work/$arch"
  tar --create --directory "$work/$arch" --owner 0 --group 0 --numeric-owner --mtime "@$time" flagship LICENSE README.md |
    gzip --no-name >"$out/$file.tar.gz"
  sbom "$target" >"$out/$file.cdx.json"
  images build --quiet --platform "linux/$arch" --timestamp "$time" --manifest release \
    --label "org.opencontainers.image.version=$version" --label "org.opencontainers.image.revision=$(git rev-parse HEAD)" \
    --file "$PWD/deploy/Dockerfile.scratch" "$work/$arch" >/dev/null
  cat >>"$out/vip-multicluster.yaml" <<YAML
    - selector:
        matchLabels: {os: linux, arch: $arch}
      uri: $(jq --null-input --arg uri "$url/$file.tar.gz" '$uri')
      sha256: "$(sha256sum <"$out/$file.tar.gz" | cut -d ' ' -f 1)"
      bin: flagship
YAML
done
images manifest push --quiet --all --format oci release "oci-archive:$out/$name-image.tar"

git archive --prefix "$name/" --output "$out/$name-source.tar.gz" HEAD
sed "s|image: flagship:$version\$|image: \"$image\"|" deploy/install.yaml >"$out/install.yaml"
cp -R deploy/chart "$work/chart"
sed -i "s|^  repository: .*|  repository: \"${image%:*}\"|; s|^  tag: .*|  tag: \"${image##*:}\"|" "$work/chart/values.yaml"
helm package --destination "$out" "$work/chart" >/dev/null

(cd "$out" && sha256sum -- * >../SHA256SUMS && mv ../SHA256SUMS .)
mkdir -p "$(dirname "$dist")"
mv "$out" "$dist"
ls -1 "$dist"
