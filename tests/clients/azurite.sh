#!/usr/bin/env bash
# Azure Blob Storage for tests: Azurite on 127.0.0.1, in memory, with its telemetry off.
#
#   azurite.sh run DIR [PORT]  becomes the server, with its request log in DIR
#
# setup.sh installs it. Once the container `bucket` exists, this prints a line that exports the
# variables for a client, and three SAS tokens.
set -euo pipefail
program=$(cd "$(dirname "$0")/../.." && pwd)/target/clients/azurite/node_modules/.bin/azurite-blob
account=sordini secret=not-a-real-secret port=${3:-10000}
key=$(printf %s $secret | base64)
endpoint=http://127.0.0.1:$port/$account

fail() { echo "$*" >&2; exit 1; }

sas() { # PERMISSIONS YEAR_OF_EXPIRY
    local version=2019-12-12 expiry=$2-01-01T00:00:00Z signature
    signature=$(printf '%s\n' $account "$1" b co '' "$expiry" '' '' $version |
        openssl dgst -sha256 -hmac $secret -binary | base64 | sed 's/+/%2B/g; s/=/%3D/g')
    echo "sv=$version&ss=b&srt=co&sp=$1&se=$expiry&sig=$signature"
}

announce() {
    local writer
    writer=$(sas rwdlc 2999)
    until curl -q --silent --fail --noproxy '*' --request PUT \
        "$endpoint/bucket?restype=container&$writer"; do
        kill -0 $$ 2> /dev/null || fail "Azurite has exited: $(tail -n 5 azurite.log)"
        sleep 0.2
    done
    echo "export AZURE_STORAGE_ENDPOINT=$endpoint AZURE_ALLOW_HTTP=true" \
        "AZURE_STORAGE_ACCOUNT=$account AZURE_STORAGE_KEY=$key" \
        "WRITER_SAS='$writer' READER_SAS='$(sas rl 2999)' EXPIRED_SAS='$(sas rwdlc 2020)'"
}

[[ ${1:-} == run && $# -gt 1 ]] || fail "usage: azurite.sh run DIR [PORT]"
[[ -e $program ]] || fail "Azurite is missing: run tests/clients/setup.sh"
mkdir -p "$2"
cd "$2"
announce &
# An empty environment keeps real credentials and proxies from it.
exec env -i HOME="$PWD" AZURITE_ACCOUNTS="$account:$key" "$(node -p process.execPath)" "$program" \
    --disableTelemetry --inMemoryPersistence --blobHost 127.0.0.1 --blobPort "$port" \
    --blobKeepAliveTimeout 120 > azurite.log 2>&1
