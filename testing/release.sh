#!/usr/bin/env bash
# Takes the files of `make release` as their users do: testing/release.sh DIRECTORY
# Needs jq, helm and skopeo, and qemu-user-static for the binary of another processor.
set -euo pipefail
trap 'echo "release test: line $LINENO failed: $BASH_COMMAND" >&2' ERR
cd "$1"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

sha256sum --check --quiet SHA256SUMS
version=$(sed -n 's/^  version: v//p' vip-multicluster.yaml)
name=flagship-$version
image=$(grep ' image: ' install.yaml)
helm template "$name.tgz" | grep -Fx "$image" >/dev/null
tar --list --file "$name-source.tar.gz" "$name/Cargo.lock" >/dev/null

for archive in "$name"-linux-*.tar.gz; do
  file=${archive%.tar.gz}
  arch=${file##*-}
  case $arch in amd64) processor=x86_64 ;; arm64) processor=aarch64 ;; esac
  run='env'
  [ "$processor" = "$(uname -m)" ] || run=qemu-$processor-static
  dir=$work/$arch
  mkdir "$dir"
  tar --extract --file "$archive" --directory "$dir"
  test "$($run "$dir/flagship" --version)" = "flagship $version"
  # The cryptography is the part that is written for each processor.
  $run "$dir/flagship" pki init --fleet fleet --member one --out "$dir/pki" >/dev/null
  # The image has no loader for a binary that is not static.
  test "$(readelf --program-headers "$dir/flagship" | grep -c INTERP || true)" = 0

  # What krew does: compare the checksum, and link the binary under the plugin's name.
  grep -A 2 "arch: $arch}" vip-multicluster.yaml | grep -A 1 "/$archive\"" |
    grep "$(sha256sum <"$archive" | cut -d ' ' -f 1)" >/dev/null
  ln -s flagship "$dir/kubectl-vip_multicluster"
  $run "$dir/kubectl-vip_multicluster" --help | grep 'kubectl vip-multicluster' >/dev/null

  skopeo --override-arch "$arch" copy --quiet "oci-archive:$name-image.tar" "dir:$dir/image"
  skopeo inspect --config "dir:$dir/image" | jq --exit-status --arg arch "$arch" \
    '.architecture == $arch and .config.User == "65532:65532" and .config.Entrypoint == ["/flagship"]' >/dev/null
  layer=$(jq -r '.layers[0].digest | ltrimstr("sha256:")' "$dir/image/manifest.json")
  tar --extract --to-stdout --file "$dir/image/$layer" flagship | cmp - "$dir/flagship"
  # The guard is copied into other images, so it must be static, too.
  tar --extract --file "$dir/image/$layer" --directory "$dir" flagship-guard
  test "$(readelf --program-headers "$dir/flagship-guard" | grep -c INTERP || true)" = 0
  [[ $($run "$dir/flagship-guard" 2>&1 || true) == 'flagship-guard: usage:'* ]]

  jq --exit-status '[.components[].name] | index("rustls") and index("ed25519-compact") and (index("proptest") | not)' "$file.cdx.json" >/dev/null
  echo "linux/$arch works: archive, krew manifest, image, SBOM"
done
