#!/usr/bin/env bash
# Installs the third-party clients of the interop tests, pinned, in target/clients or the directory
# named. It needs Python 3.15, Java 25, Maven 3.10, Node.js 26 and Go 1.27, which are newer than
# Debian's. Other missing programs, such as Chromium, come from apt, which needs root.
# SeaweedFS, the S3 server, needs micromamba or WEED.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
dir=${1:-$here/../../target/clients}
mkdir -p "$dir"
exec 9> "$dir/.lock"; flock 9
from_system() { # COMMAND PACKAGE
    command -v "$1" > /dev/null && return
    echo "installing $2" >&2
    { apt-get update -qq && apt-get install -y -qq --no-install-recommends "$2"; } > "$dir/$2.log" 2>&1 ||
        { echo "$1 is missing and could not be installed (see $dir/$2.log): install the package $2" >&2; exit 1; }
}
for program in python3 javac mvn node npm go; do
    command -v $program > /dev/null || { echo "$program is missing: install its latest release" >&2; exit 1; }
done
from_system kcat kcat
from_system chromium chromium
from_system curl curl
"$here/seaweedfs.sh" install > /dev/null
"$here/venv.sh" "$dir/venv" "$here/requirements.txt"
if ! cmp -s "$here/package.json" "$dir/node/installed.json"; then
    echo "installing Node clients into $dir/node" >&2
    mkdir -p "$dir/node"
    cp "$here/package.json" "$dir/node/package.json"
    npm install --prefix "$dir/node" --silent --no-audit --no-fund >&2
    cp "$here/package.json" "$dir/node/installed.json"
fi
from_npm() { # DIRECTORY PACKAGE VERSION
    [[ -e $dir/$1/installed-$3 ]] && return
    echo "installing $2 into $dir/$1" >&2
    mkdir -p "$dir/$1"
    npm install --prefix "$dir/$1" --silent --no-audit --no-fund --ignore-scripts \
        --save-exact "$2@$3" >&2
    touch "$dir/$1/installed-$3"
}
from_npm azurite azurite 3.38.0
from_npm oidc oidc-provider 9.17.0
if ! cmp -s "$here/java/pom.xml" "$dir/java/installed.xml"; then
    echo "installing Kafka's own client into $dir/java" >&2
    rm -rf "$dir/java" # older jars would stay on the class path
    mvn -q -B -f "$here/java/pom.xml" dependency:copy-dependencies -DoutputDirectory="$dir/java" >&2
    cp "$here/java/pom.xml" "$dir/java/installed.xml"
fi
