# Runs each part of .ci/full on its own machine. The tests of Kubernetes are skipped, since they need cgroup v1.
name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  full:
    strategy:
      fail-fast: false
      matrix:
        part: [samples, servers, guides, containers, versions, libraries, program, install, checkers, release]
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    # The tests expect the servers of Debian 12, and create namespaces, cgroups and FUSE mounts.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init --cgroupns=host
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
      - run: |
          git config --global --add safe.directory "$PWD"
          # The runner's kernel forbids network namespaces without root.
          echo 0 > /proc/sys/kernel/apparmor_restrict_unprivileged_userns
      - run: .ci/full ${{ matrix.part }}
