# Option parsing for the stand-ins of Kafka's tools.
# shellcheck shell=bash

declare -A options=()
# The values of --config, the only option that can be repeated.
configs=()

refuse() {
  printf 'error: %s: %s\n' "${0##*/}" "$1" >&2
  exit 2
}

# Usage: parse 'SUPPORTED OPTIONS' ARGUMENTS... An option that takes a value is listed with a trailing `=`.
parse() {
  local supported=" $1 " name value
  shift
  while (($#)); do
    name=${1%%=*}
    if [[ $name != *' '* && $supported == *" $name= "* ]]; then
      if [[ $1 == *=* ]]; then value=${1#*=}; else value=${2-} && shift; fi
      [[ $value ]] || refuse "$name needs a value"
    elif [[ $1 != *[\ =]* && $supported == *" $1 "* ]]; then
      value=yes
    else
      refuse "$name is not supported here; this stand-in accepts only${supported//=/}(see also \`broker --help\`)"
    fi
    shift
    if [[ $name == --config ]]; then
      configs+=("$value")
    else
      [[ -z ${options[$name]-} ]] || refuse "$name is given twice"
      options[$name]=$value
    fi
  done
}

# Runs a command of `broker` against --bootstrap-server, where Kafka allows a listener name before each address.
client() {
  local servers=${options[--bootstrap-server]-}
  [[ $servers ]] || refuse "--bootstrap-server is required"
  broker "$1" "$2" "--bootstrap=$(sed -E 's#[^,]*://##g' <<<"$servers")" "${@:3}"
}
