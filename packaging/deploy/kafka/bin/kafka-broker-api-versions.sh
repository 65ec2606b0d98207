#!/usr/bin/env bash
# A stand-in for Kafka's tool, for health checks: succeeds if a broker responds.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=options.bash
source "$(dirname "$(realpath "$0")")/options.bash"

parse --bootstrap-server= "$@"
client topic list >/dev/null
echo "a broker responds at ${options[--bootstrap-server]}; this stand-in does not list API versions"
