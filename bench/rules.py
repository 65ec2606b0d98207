"""The rules that judge measurements: level, busy, generator-bound and noise."""

import bisect
import math
import statistics
from collections import Counter
from collections.abc import Sequence

ROUNDS_MIN = 4
"""Fewer rounds cannot reach `CHANCE_MAX`."""
CHANCE_MAX = 0.05
JVM_WARM_UP_SECONDS_MIN = 120
LEVEL_WINDOWS = 3
LEVEL_GAIN_MAX = 0.10
"""Single windows on a virtual machine vary by about as much."""
OTHERS_SHARE_MAX = 0.10
"""The share of all cores that other processes and steal may take."""
GENERATOR_CORES_MAX = 0.8
"""Each generator has one thread that does most of the work, so it saturates at about one core."""


def is_level(rates: Sequence[float]) -> bool:
    """Whether the median of the last three windows is at most 10% above that of the three before."""
    if len(rates) < 2 * LEVEL_WINDOWS:
        return False
    earlier, later = rates[-2 * LEVEL_WINDOWS : -LEVEL_WINDOWS], rates[-LEVEL_WINDOWS:]
    return statistics.median(later) <= (1 + LEVEL_GAIN_MAX) * statistics.median(earlier)


def is_busy(others_shares: Sequence[float]) -> bool:
    return statistics.mean(others_shares) > OTHERS_SHARE_MAX


def is_generator_bound(generator_cores: float, broker_cores: float) -> bool:
    return generator_cores >= GENERATOR_CORES_MAX and generator_cores > broker_cores


def is_noise(one: Sequence[float], other: Sequence[float]) -> bool:
    return chance(one, other) > CHANCE_MAX


def ratio_interval(one: Sequence[float], other: Sequence[float]) -> tuple[float, float] | None:
    """The ratios of `one` to `other` that the test of `chance` does not reject (Hodges and Lehmann). None with too few rounds."""
    if min(len(one), len(other)) < ROUNDS_MIN or min([*one, *other]) <= 0:
        return None
    ratios = sorted(own / theirs for own in one for theirs in other)

    def is_rejected(index: int) -> bool:
        between = math.sqrt(ratios[index - 1] * ratios[index])
        return not is_noise(one, [between * each for each in other])

    # The test can change its answer only at one of the ratios, and it rejects equally many at both ends.
    outside = bisect.bisect_left(range(1, len(ratios) // 2), True, key=lambda index: not is_rejected(index))
    return ratios[outside], ratios[-1 - outside]


def chance(one: Sequence[float], other: Sequence[float]) -> float:
    """The p-value of the exact two-sided Mann-Whitney test, as `broker bench report` computes it (reports/figures/src/noise.rs)."""
    values = [*one, *other]
    # Ties share the mean of their ranks; doubling keeps it an integer.
    ranks = [2 * sum(each < value for each in values) + values.count(value) + 1 for value in values]
    # ways[taken][total]: how many choices of `taken` ranks have this total.
    ways: list[Counter[int]] = [Counter({0: 1}), *(Counter() for _ in one)]
    for rank in ranks:
        for taken in range(len(one), 0, -1):
            ways[taken].update({total + rank: count for total, count in ways[taken - 1].items()})
    expected = len(one) * (len(values) + 1)
    distance = abs(sum(ranks[: len(one)]) - expected)
    return sum(count for total, count in ways[-1].items() if abs(total - expected) >= distance) / ways[-1].total()
