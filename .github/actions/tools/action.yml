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
          postgresql procps
        rustup toolchain install --no-self-update
    - uses: actions/setup-go@v6
      with: {go-version: stable, cache: false}
    - uses: actions/setup-node@v5
      with: {node-version: "26"}
    - uses: actions/setup-java@v5
      with: {distribution: temurin, java-version: "25"}
    - uses: mamba-org/setup-micromamba@v2
      with: {init-shell: none}
    # The image's Maven is too old, and so is its glibc for the builds of actions/setup-python.
    - shell: bash
      run: |
        micromamba create --quiet --yes -p /opt/maven -c conda-forge --no-deps "maven>=3.9"
        ln -s /opt/maven/opt/maven/bin/mvn /usr/local/bin/mvn
        # The last is the default. chDB needs the first.
        for version in 3.14 3.15; do
          micromamba create --quiet --yes -p /opt/python$version -c conda-forge python=$version pip
          ln -sf /opt/python$version/bin/{python,python3,python$version,pip,pip3} /usr/local/bin
        done
