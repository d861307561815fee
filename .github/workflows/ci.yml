name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
        with:
          # A shallow clone is enough: only the upgrade suite in .ci/long builds releases from the history.
          persist-credentials: false

      - name: Free disk space for the Rust and Kubernetes builds
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet

      # The live tests run in their own user and network namespaces, which Ubuntu restricts by default.
      - name: Allow user namespaces
        run: |
          sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
          unshare --user --map-root-user --net true

      - name: Install the Rust version in rust-toolchain.toml
        run: rustup toolchain install --no-self-update

      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          cache-dependency-path: testing/controlplane/go.sum

      - uses: actions/setup-node@v6
        with:
          node-version: 24

      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none

      # The scenarios install Debian packages only as root, and use whatever is on the PATH. They need Debian's yq,
      # which is a different program from the runner's, and fetch Helm 4 themselves if there is no helm.
      - name: Install the scenarios' programs
        run: |
          sudo rm -f /usr/bin/yq /usr/local/bin/yq /usr/local/bin/helm
          sudo apt-get update -qq
          sudo apt-get install -qq --no-install-recommends jq prometheus yq

      - run: .ci/run
