#!/usr/bin/env bash
# A stand-in for Kafka's tool, which Testcontainers calls before it starts a node.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=options.bash
source "$(dirname "$(realpath "$0")")/options.bash"

case ${1-} in
  random-uuid)
    parse random-uuid "$@"
    # 16 bytes in URL-safe Base64. The first is fixed so that the id never begins with a dash, like an option.
    { printf T && head -c 15 /dev/urandom; } | base64 | tr '+/' '-_' | tr -d =
    ;;
  format)
    parse 'format -t= --cluster-id= -c= --config= -g --ignore-formatted' "$@"
    echo "warning: ${0##*/} format has no effect: a node formats its directories at its first start, with CLUSTER_ID as the id" >&2
    ;;
  *) refuse "only random-uuid and format are supported" ;;
esac
