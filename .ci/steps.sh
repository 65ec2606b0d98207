# shellcheck shell=bash
# Steps and background jobs for the scripts in this directory, which source this file.

step_name='' step_began=0

# step NAME: begins a step, and prints how long the one before it took.
step() {
  [ -z "$step_name" ] || printf -- '-- %s: %s s\n' "$step_name" $((SECONDS - step_began))
  step_name=$1 step_began=$SECONDS
  printf '\n== %s (at %s s)\n' "$1" "$SECONDS"
}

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

declare -A job_pids=()
job_logs=$(mktemp -d)

# start_job NAME COMMAND...: runs the command in the background, in a process group of its own, and keeps its output.
start_job() {
  set -m
  {
    TIMEFORMAT='the job took %0R s, and %0U + %0S s of CPU time'
    time "${@:2}"
  } </dev/null >"$job_logs/$1" 2>&1 &
  job_pids[$1]=$!
  set +m
}

# finish_job NAME: waits for the job, prints its output, and fails if the job failed.
finish_job() {
  local code=0
  step "waiting for the background job: $1"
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
