#!/usr/bin/env bash
# Installed under the names of Kafka's other common tools: fails, and says what to use instead.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=options.bash
source "$(dirname "$(realpath "$0")")/options.bash"

case $(basename "$0" .sh) in
  kafka-acls) instead="the broker has no ACLs" ;;
  kafka-cluster) instead="for a health check, use kafka-broker-api-versions.sh" ;;
  kafka-configs) instead="use \`broker topic alter\`, or run Kafka's tool in another container" ;;
  kafka-console-consumer) instead="use \`broker consume\`" ;;
  kafka-console-producer) instead="use \`broker produce\`" ;;
  kafka-consumer-groups) instead="use \`broker group\`" ;;
  kafka-metadata-quorum) instead="use \`broker quorum describe\`" ;;
  kafka-server-start) instead="use /etc/kafka/docker/run, or \`broker serve --config FILE\`" ;;
  zookeeper-server-start) instead="use KRaft: in Testcontainers for Python, call with_kraft()" ;;
esac
refuse "this image does not have this tool; $instead"
