name: tools
description: Adds what the scripts in .ci expect to Rust's Debian image. They install the rest.

runs:
  using: composite
  steps:
    - shell: bash
      run: |
        # The checkout belongs to the runner's user, and the container runs as root.
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
        apt-get update -qq
        apt-get install -y -qq --no-install-recommends chromium debootstrap iproute2 jq kcat \
          maven postgresql procps
        rustup toolchain install --no-self-update
    - uses: actions/setup-go@v6
      with: {go-version: stable, cache: false}
    - uses: actions/setup-node@v5
      with: {node-version: "26"}
    - uses: actions/setup-java@v5
      with: {distribution: temurin, java-version: "25"}
    - uses: actions/setup-python@v6
      # The last is the default. chDB needs the first.
      with: {python-version: "3.14\n3.15"}
    - uses: mamba-org/setup-micromamba@v2
      with: {init-shell: none}
