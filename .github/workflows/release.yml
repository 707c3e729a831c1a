# Builds the release files. A tag such as v0.2.0 also attaches them to a draft release.
name: release
on:
  push:
    tags: ["v*"]
  workflow_dispatch:
permissions:
  contents: read
jobs:
  build:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm, macos-15, macos-15-intel]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
      - if: runner.os == 'Linux'
        run: docker pull debian:12-slim
      - run: packaging/build
      - id: archive
        run: |
          echo "path=$(echo target/dist/*-"$(rustc -vV | sed -n 's/^host: //p')".tar.gz)" >> "$GITHUB_OUTPUT"
      - name: Run a simulated campaign from the archive
        uses: ./
        with:
          archive: ${{ steps.archive.outputs.path }}
          args: --sim --count 10 --seed 1
          artifact: ""
      - name: Check that the tag is the version
        if: github.ref_type == 'tag'
        run: test "$(elenchus -V)" = "elenchus ${GITHUB_REF_NAME#v}"
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.runner }}
          path: target/dist
  draft:
    if: github.ref_type == 'tag'
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          merge-multiple: true
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --generate-notes -- *
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
