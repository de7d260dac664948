#!/usr/bin/env bash
# An S3 server for tests: SeaweedFS on 127.0.0.1, with its telemetry off.
#
#   seaweedfs.sh install            installs it below target/ unless WEED names it; prints its path
#   seaweedfs.sh run DIR [PORT...]  becomes the server, with its data and its log in DIR
#
# It needs eight ports, the first for S3. Missing ones follow the last one given, or 8333. Once the
# bucket `bucket` accepts objects, `run` prints a line that exports the variables for a client. The
# access key `reader` has the same secret, and may only get and list.
set -euo pipefail
prefix=$(cd "$(dirname "$0")/../.." && pwd)/target/tools/seaweedfs
secret=not-a-real-secret

fail() { echo "$*" >&2; exit 1; }

install() {
    if [[ -z ${WEED:-} ]]; then
        WEED=$prefix/bin/weed
        if [[ ! -x $WEED ]]; then
            command -v micromamba > /dev/null ||
                fail "SeaweedFS is missing: install micromamba, or set WEED to its program"
            echo "installing SeaweedFS into $prefix" >&2
            micromamba create --quiet --yes -p "$prefix" -c conda-forge seaweedfs=4.18 >&2
        fi
    fi
    WEED=$(command -v "$WEED") || fail "WEED does not name a program"
    WEED=$(realpath "$WEED")
}

request() { # METHOD PATH [OPTION...]
    curl -q --silent --fail --max-time 20 --noproxy '*' --output /dev/null --user "writer:$secret" \
        --aws-sigv4 aws:amz:us-east-1:s3 --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD' \
        --request "$1" "${@:3}" "$endpoint/$2"
}

announce() {
    until request PUT bucket/ready --header 'Content-Type: text/plain' --data ready; do
        kill -0 $$ 2> /dev/null || fail "SeaweedFS has exited: $(tail -n 5 weed.log)"
        request PUT bucket || sleep 0.2
    done
    request DELETE bucket/ready
    echo "export AWS_ENDPOINT_URL=$endpoint AWS_ALLOW_HTTP=true AWS_REGION=us-east-1" \
        "AWS_ACCESS_KEY_ID=writer AWS_SECRET_ACCESS_KEY=$secret"
}

run() {
    mkdir -p "$1/data"
    cd "$1"
    shift
    endpoint=http://127.0.0.1:${1:-8333}
    local port=8332 ports=() flag
    for flag in -{s3,master,volume,filer}.port{,.grpc}; do
        port=${1:-$((port + 1))}
        ports+=("$flag=$port")
        shift || true
    done
    cat > identities.json << END
{"identities": [
  {"name": "writer", "actions": ["Admin", "List", "Read", "Write"],
   "credentials": [{"accessKey": "writer", "secretKey": "$secret"}]},
  {"name": "reader", "actions": ["List", "Read"],
   "credentials": [{"accessKey": "reader", "secretKey": "$secret"}]}
]}
END
    announce &
    # An empty environment keeps real credentials and proxies from it.
    exec env -i HOME="$PWD" "$WEED" -logtostderr server -dir="$PWD/data" "${ports[@]}" \
        -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false \
        -master.volumeSizeLimitMB=1024 -volume.max=64 -volume.preStopSeconds=0 \
        -s3 -s3.config=identities.json -s3.port.iceberg=0 \
        -s3.localSocket=s3.sock -filer.localSocket=filer.sock > weed.log 2>&1
}

case ${1:-}:$(($# > 1)) in
    install:0) install; echo "$WEED" ;;
    run:1) install; run "${@:2}" ;;
    *) fail "usage: seaweedfs.sh install | run DIR [PORT...]" ;;
esac
