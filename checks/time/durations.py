"""Compares the durations that an application has measured. README.md states the bounds."""

from dataclasses import dataclass
from statistics import median_low

from parts import PARTS, Kind
from plan import Measurement, Plan, Step

SLACK_SECONDS = 0.03
FACTORS = {Kind.WAITING: 1.1, Kind.POLLING: 1.1, Kind.OUTSIDE: 1.3, Kind.COMPUTING: 1.3}


@dataclass(frozen=True)
class Deviation:
    seed: int
    part: str
    seconds: float
    reference: float

    @property
    def share_of_bound(self) -> float:
        """Above 1, the durations disagree."""
        if PARTS[self.part].follows_outside_clock and self.seconds < self.reference:
            return 0
        shorter, longer = sorted([self.seconds, self.reference])
        return (longer - shorter) / (shorter * (FACTORS[PARTS[self.part].kind] - 1) + SLACK_SECONDS)

    def __str__(self) -> str:
        return f"{self.seconds * 1000:.0f} ms against {self.reference * 1000:.0f} ms, {self.share_of_bound:.0%} of the bound"


def deviations(plan: Plan, simulated: list[Measurement], real: list[Measurement], time: str) -> list[Deviation]:
    """The worst of each step. With measurements from only one time, the reference is the plan."""
    worst = []
    for step in plan.steps:
        own_simulated, own_real = ([one for one in side if one.part == step.part] for side in (simulated, real))
        if own_simulated:
            reference = undisturbed(step, own_real) if own_real else planned(step, own_simulated)
            both = [Deviation(plan.seed, step.part, seconds, reference) for seconds in extremes(step, own_simulated)]
            worst.append(max(both, key=lambda one: one.share_of_bound))
        elif own_real and time == "real":
            worst.append(Deviation(plan.seed, step.part, undisturbed(step, own_real), planned(step, own_real)))
    return worst


def undisturbed(step: Step, measurements: list[Measurement]) -> float:
    """What the step would take on an idle machine."""
    part = PARTS[step.part]
    return min(one.cpu_seconds + part.sleep_seconds if part.kind is Kind.COMPUTING else one.seconds for one in measurements)


def planned(step: Step, measurements: list[Measurement]) -> float:
    return undisturbed(step, measurements) if PARTS[step.part].kind is Kind.COMPUTING else min(step.seconds, step.timeout)


def extremes(step: Step, simulated: list[Measurement]) -> tuple[float, float]:
    seconds = [one.seconds for one in simulated]
    # These kinds cost measured time, which has outliers on a busy machine.
    is_noisy = PARTS[step.part].kind in (Kind.OUTSIDE, Kind.COMPUTING)
    return min(seconds), median_low(seconds) if is_noisy else max(seconds)
