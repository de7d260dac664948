# Sourced from the repository's root: puts helm and Prometheus on the PATH.
# Missing ones are installed below target/tools, from conda-forge and from Debian.
PATH=$PATH:$PWD/target/tools/conda/bin:$PWD/target/tools/debian/usr/bin

need_helm() {
    command -v helm > /dev/null ||
        micromamba create --quiet --yes -p "$PWD/target/tools/conda" -c conda-forge kubernetes-helm
}

# conda-forge's package lacks promtool, and installing Debian's would start a service.
need_prometheus() {
    command -v promtool > /dev/null && return
    mkdir -p target/tools
    (cd target/tools && { apt-get download prometheus || { apt-get update -qq &&
        apt-get download prometheus; }; } && dpkg -x prometheus_*.deb debian && rm prometheus_*.deb)
}
