# Builds each platform once, packages all of them, checks the packages on each platform, and for a
# tag drafts a release. See docs/internals/releasing.md.
name: release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  build:
    strategy:
      matrix:
        include:
          - {target: x86_64-unknown-linux-musl, runner: ubuntu-24.04}
          - {target: aarch64-unknown-linux-musl, runner: ubuntu-24.04-arm}
          - {target: aarch64-apple-darwin, runner: macos-15}
          - {target: x86_64-apple-darwin, runner: macos-15-intel}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    env:
      TARGET: ${{ matrix.target }}
      # The first with pwritev.
      MACOSX_DEPLOYMENT_TARGET: "11.0"
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with: {python-version: "3.15"}
      - name: Check the tag
        if: github.ref_type == 'tag'
        run: |
          grep -qxF "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml ||
            { echo "$GITHUB_REF_NAME is not the version in Cargo.toml"; exit 1; }
      - name: Install musl's C compiler
        if: runner.os == 'Linux'
        run: |
          sudo apt-get update
          sudo apt-get install -y musl-tools
          echo "CC_${TARGET//-/_}=musl-gcc" >> "$GITHUB_ENV"
      - name: Build
        run: |
          rustup toolchain install --no-self-update
          rustup target add "$TARGET"
          package/version.py --check
          package/notices.py --check
          cargo build --release --locked --bin sordini --target "$TARGET"
      - uses: actions/upload-artifact@v4
        with:
          name: binary-${{ matrix.target }}
          path: target/${{ matrix.target }}/release/sordini
          if-no-files-found: error

  package:
    needs: build
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-java@v5
        with: {distribution: temurin, java-version: "25"}
      - uses: actions/setup-python@v6
        with: {python-version: "3.15"}
      - uses: actions/download-artifact@v5
        with: {pattern: binary-*, path: binaries}
      - run: SOURCE_DATE_EPOCH=$(git log -1 --format=%ct) package/release.py binaries/*/sordini
      - uses: actions/upload-artifact@v4
        with: {name: packages, path: target/packages, compression-level: 0}

  check:
    needs: package
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm, macos-15, macos-15-intel]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-java@v5
        with: {distribution: temurin, java-version: "25"}
      - uses: actions/setup-node@v5
        with: {node-version: "26"}
      - uses: actions/setup-python@v6
        with: {python-version: "3.15"}
      - uses: actions/download-artifact@v5
        with: {name: packages, path: target/packages}
      - run: package/check.sh
      - name: Build and run the image
        if: runner.os == 'Linux'
        run: |
          docker build -t sordini - < target/packages/sordini-*-image-context.tar.gz
          docker run --detach --name broker sordini
          echo order-1 | docker exec --interactive broker sordini produce orders
          test "$(docker exec broker sordini consume orders)" = order-1

  draft:
    if: github.ref_type == 'tag'
    needs: check
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v5
        with: {name: packages, path: packages}
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --generate-notes packages/*
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
