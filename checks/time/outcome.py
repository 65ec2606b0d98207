"""Runs `trial test` on one application in one time, and checks its verdict."""

import json
import shlex
import subprocess
import sys
from dataclasses import asdict, dataclass
from pathlib import Path

from parts import PARTS, Kind
from plan import RECORDS, Measurement, Mistake, Plan

VERDICTS = {
    Mistake.NONE: "passed",
    Mistake.SHORT_TIMEOUT: "missing-output",
    Mistake.SHORT_DEADLINE: "missing-output",
    Mistake.OVERRUN: "duplicate-output",
    Mistake.HANG: "stall",
}
RUN_SECONDS_MAX = 300
SLOWDOWN = 12
"""In real time, computing takes this much longer if all jobs share one core."""


@dataclass(frozen=True)
class Outcome:
    problems: list[str]
    measurements: list[Measurement]


def run(trial: Path, plan: Plan, clock: str, folder: Path) -> Outcome:
    folder.mkdir(parents=True)
    (folder / "plan.json").write_text(json.dumps(asdict(plan), indent=1))
    (folder / "orders.jsonl").write_text("".join(json.dumps({"key": f"order-{number}", "value": number}) + "\n" for number in range(RECORDS)))
    log = folder / "durations.jsonl"
    log.touch()
    command = [
        *(str(trial), "test", "--json", "--time", clock, "--seed", str(plan.seed), "--out", "."),
        *("--faults", "none", "--for", "1s", "--shrink-for", "0s", "--drain", f"{drain_seconds(plan):.0f}s"),
        *("--feed", "orders: 10/s from orders.jsonl", "--expect", "orders -> invoices: exactly-once"),
        *("--set", 'cluster.config={"group.min.session.timeout.ms"=1000, "group.initial.rebalance.delay.ms"=0}'),
        *("--", sys.executable, str(Path(__file__).with_name("follow_plan.py")), "plan.json", log.name),
    ]
    (folder / "command.txt").write_text(shlex.join(command) + "\n")
    limit = ["timeout", "--foreground", "--kill-after=15", str(RUN_SECONDS_MAX)]
    ended = subprocess.run([*limit, *command], cwd=folder, capture_output=True, text=True, check=False)
    (folder / "result.json").write_text(ended.stdout)
    (folder / "stderr.txt").write_text(ended.stderr)
    if ended.returncode == 124:
        return Outcome([f"trial did not end within {RUN_SECONDS_MAX} s"], [])
    if ended.returncode not in (0, 1) or not ended.stdout:
        return Outcome([f"trial exited with code {ended.returncode}: {ended.stderr.strip()}"], [])
    [result] = json.loads(ended.stdout)["runs"]
    if result["time"] != clock:
        return Outcome([f"fell back to real time: {ended.stderr.strip()}"], [])

    # The second run of a failing seed appends to the same log, and must meet the same bounds.
    measurements = [Measurement(**json.loads(line)) for line in log.read_text().splitlines()]
    problems = step_problems(plan, measurements)
    verdict = ", ".join(sorted({finding["kind"] for finding in result["findings"]})) or ("passed" if result["passed"] else "failed without a finding")
    if verdict != VERDICTS[plan.mistake]:
        problems.append(f"the verdict is '{verdict}' instead of '{VERDICTS[plan.mistake]}'")
    return Outcome(problems, measurements)


def drain_seconds(plan: Plan) -> float:
    """A run with a missing output or a stall uses its whole drain. The others end early."""
    work = RECORDS * sum(min(step.seconds, step.timeout) * (SLOWDOWN if PARTS[step.part].kind is Kind.COMPUTING else 1) for step in plan.steps)
    match plan.mistake:
        case Mistake.SHORT_TIMEOUT | Mistake.SHORT_DEADLINE:
            return 4 + work
        case Mistake.HANG:
            # Progress in the second half of the drain would count as slow work, and not as a stall.
            return 2 * (4 + work)
        case Mistake.NONE | Mistake.OVERRUN:
            return 40


def step_problems(plan: Plan, measurements: list[Measurement]) -> list[str]:
    problems = []
    for step in plan.steps:
        own = [one for one in measurements if one.part == step.part]
        must_time_out = step.timeout < step.seconds
        if not own:
            problems.append(f"{step.part} was not measured")
        elif errors := [one.error for one in own if one.error]:
            problems.append(f"{step.part}: {errors[0]}")
        elif any(one.timed_out != must_time_out for one in own):
            problems.append(f"{step.part} takes {step.seconds} s, and {'met' if must_time_out else 'missed'} its timeout of {step.timeout} s")
    return problems
