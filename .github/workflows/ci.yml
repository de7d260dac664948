# What every change must pass. See docs/internals/testing.md.
name: ci

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    # The tests need Debian, root, mounts, namespaces, and IPv6 on loopback.
    container:
      image: rust:1.100-bookworm
      options: --init --privileged --shm-size 2g --sysctl net.ipv6.conf.all.disable_ipv6=0
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - uses: ./.github/actions/tools
      - run: .ci/run
      - uses: actions/upload-artifact@v4
        with: {name: manual, path: target/book, include-hidden-files: true}
      - if: failure() || cancelled()
        uses: actions/upload-artifact@v4
        with: {name: logs, path: target/ci}
