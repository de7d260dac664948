# Runs each part of .ci/nightly as a job, since together they exceed a job's time limit, and shows
# one table. See docs/internals/testing.md.
name: nightly

on:
  schedule:
    - cron: "23 1 * * *"
  workflow_dispatch:
    inputs:
      seed:
        description: The seed of a run to repeat

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v5
      - id: list
        run: .ci/nightly --list | jq -nrR '"parts=\([inputs])"' >> "$GITHUB_OUTPUT"

  part:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
    runs-on: ubuntu-24.04
    # The tests need Debian, root, mounts, namespaces, and IPv6 on loopback.
    container:
      image: rust:1.100-bookworm
      options: --init --privileged --shm-size 2g --sysctl net.ipv6.conf.all.disable_ipv6=0
    steps:
      # Some parts build the previous release from the history.
      - uses: actions/checkout@v5
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: ./.github/actions/tools
      - run: .ci/nightly "$PART"
        timeout-minutes: 330
        env:
          ONLINE: "1"
          PART: ${{ matrix.part }}
          SEED: ${{ inputs.seed }}
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: part-${{ matrix.part }}
          overwrite: true
          path: target/nightly

  report:
    needs: part
    if: ${{ !cancelled() }}
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v5
        with: {pattern: part-*, merge-multiple: true, path: target/nightly}
      - run: .ci/nightly --report | tee -a "$GITHUB_STEP_SUMMARY"
