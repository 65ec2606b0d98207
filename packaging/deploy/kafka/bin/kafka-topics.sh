#!/usr/bin/env bash
# A stand-in for Kafka's tool: lists, creates, describes and deletes topics.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=options.bash
source "$(dirname "$(realpath "$0")")/options.bash"

action=
for argument; do
  case $argument in --list | --create | --describe | --delete) action=$argument ;; esac
done
case $action in
  --list) supported=--exclude-internal ;;
  --create) supported='--topic= --partitions= --replication-factor= --config= --if-not-exists' ;;
  --describe | --delete) supported=--topic= ;;
  *) refuse "only --list, --create, --describe and --delete are supported; see also \`broker topic --help\`" ;;
esac
parse "$action --bootstrap-server= $supported" "$@"

topic=${options[--topic]-}
if [[ $action != --list && ! $topic =~ ^[a-zA-Z0-9._-]+$ ]]; then
  refuse "$action needs --topic with the name of one topic; patterns are not supported"
fi

list() {
  client topic list | cut -d ' ' -f 1 |
    sed -E "${options[--exclude-internal]:+/^__(consumer_offsets|transaction_state)\$/d}"
}

create() {
  local arguments=("${configs[@]/#/--config=}") errors status=0
  [[ -z ${options[--partitions]-} ]] || arguments+=("--partitions=${options[--partitions]}")
  [[ -z ${options[--replication-factor]-} ]] || arguments+=("--replicas=${options[--replication-factor]}")
  errors=$(client topic create "${arguments[@]}" -- "$topic" 2>&1 >/dev/null) || status=$?
  if ((status == 0)); then
    echo "Created topic $topic."
  elif [[ -z ${options[--if-not-exists]-} || $errors != 'error: refused: TopicAlreadyExists:'* ]]; then
    printf '%s\n' "$errors" >&2
    exit "$status"
  fi
}

case $action in
  --list) list ;;
  --create) create ;;
  --describe) client topic describe -- "$topic" ;;
  --delete) client topic delete -- "$topic" ;;
esac
