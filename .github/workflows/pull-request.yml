# Runs the gate, and audits the dependencies.
name: pull request
on:
  pull_request:
  push:
    branches: [main]
permissions:
  contents: read
concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true
jobs:
  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The tests expect the servers of Debian 12, and create namespaces, cgroups and FUSE mounts.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init --cgroupns=host
    steps:
      - uses: actions/checkout@v7
        with:
          # .ci/released needs the latest release.
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
      - run: |
          git config --global --add safe.directory "$PWD"
          rustup component add clippy rustfmt
          # The runner's kernel forbids network namespaces without root.
          echo 0 > /proc/sys/kernel/apparmor_restrict_unprivileged_userns
      - run: .ci/run
  audit:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: cargo install cargo-audit --version '^0.23' --locked --debug
      - run: cargo audit
      # raft 0.7 needs protobuf 2, which can overflow its stack. The example decodes only its own nodes' messages.
      - run: cargo audit --file examples/raft-rs/Cargo.lock --ignore RUSTSEC-2024-0437
