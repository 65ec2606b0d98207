# shellcheck shell=bash
# Steps and background jobs for the scripts in this directory, which source this file.

step() { printf '\n== %s (%s s)\n' "$1" "$SECONDS"; }

failed_steps=()

# check NAME COMMAND...: a step whose failure does not end the script, so that one long run shows every failure.
check() {
  step "$1"
  "${@:2}" || failed_steps+=("$1")
}

# Ends a script of checks: lists those that failed, and exits with 1 if there are any.
conclude() {
  if [ ${#failed_steps[@]} = 0 ]; then
    step "all checks passed"
  else
    step "failed checks"
    printf '%s\n' "${failed_steps[@]}"
    exit 1
  fi
}

# For a command that links nothing, and so need not compile OpenSSL if the system has it.
with_system_openssl() {
  if pkg-config --exists openssl 2>/dev/null; then OPENSSL_NO_VENDOR=1 "$@"; else "$@"; fi
}

# For a command that would compile the same OpenSSL as `cargo test` has, which takes minutes.
with_built_openssl() {
  local root
  root=$(sed -n 's/^cargo:root=//p' "${CARGO_TARGET_DIR:-target}"/debug/build/openssl-sys-*/output | tail -n 1)
  if [ -n "$root" ]; then OPENSSL_NO_VENDOR=1 OPENSSL_DIR=$root "$@"; else "$@"; fi
}

declare -A job_pids=()
job_logs=$(mktemp -d)

# start_job NAME COMMAND...: runs the command in the background, in a process group of its own, and keeps its output.
start_job() {
  set -m
  "${@:2}" </dev/null >"$job_logs/$1" 2>&1 &
  job_pids[$1]=$!
  set +m
}

# finish_job NAME: waits for the job, prints its output, and fails if the job failed.
finish_job() {
  local code=0
  step "background job: $1"
  wait "${job_pids[$1]}" || code=$?
  # A job that failed may have left processes behind.
  kill -- "-${job_pids[$1]}" 2>/dev/null || true
  unset "job_pids[$1]"
  cat "$job_logs/$1"
  [ "$code" = 0 ] || echo "error: background job '$1' exited with code $code" >&2
  return "$code"
}

stop_jobs() {
  local name
  for name in "${!job_pids[@]}"; do
    kill -- "-${job_pids[$name]}" 2>/dev/null || true
    wait "${job_pids[$name]}" 2>/dev/null || true
    step "end of the output of the stopped background job: $name"
    tail -n 30 "$job_logs/$name"
  done
  [ ${#job_pids[@]} = 0 ] || echo "error: $0 did not finish; the cause is above the output of its background jobs" >&2
  rm -rf "$job_logs"
}
trap stop_jobs EXIT
