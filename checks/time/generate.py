"""Makes the plan of an application from a seed."""

import math
from dataclasses import replace
from random import Random

from parts import PARTS, Kind, Part
from plan import Mistake, Plan, Step

ROUND = [Mistake.NONE] * 5 + [Mistake.SHORT_TIMEOUT] * 2 + [Mistake.SHORT_DEADLINE, Mistake.OVERRUN, Mistake.HANG]
"""Seeds 0 to 9, 10 to 19 and so on each deal out these mistakes, and all parts."""
TIMEOUT_MARGIN = 30
"""A timeout applies to each of up to five chunks, so each chunk is still six times too late."""


def generate(seed: int, names: list[str]) -> Plan:
    number, place = divmod(seed, len(ROUND))
    dealer, random = Random(f"round {number}"), Random(seed)
    mistake = dealer.sample(ROUND, len(ROUND))[place]
    deck = dealer.sample(names, len(names))
    count = math.ceil(len(deck) / len(ROUND))
    hand = [deck[(place * count + index) % len(deck)] for index in range(count)]

    suitable = [name for name in names if suits(PARTS[name], mistake)]
    if not suitable:
        mistake, suitable = Mistake.NONE, names
    last = random.choice(suitable)
    steps = [step(random, name) for name in hand if name != last] + [step(random, last)]
    if mistake is Mistake.SHORT_TIMEOUT:
        steps[-1] = replace(steps[-1], timeout=steps[-1].seconds, seconds=round(steps[-1].seconds * TIMEOUT_MARGIN, 2))
    return Plan(seed, mistake, steps)


def suits(part: Part, mistake: Mistake) -> bool:
    match mistake:
        case Mistake.SHORT_TIMEOUT:
            return part.has_timeout
        case Mistake.OVERRUN:
            # The others would use seconds of CPU time.
            return part.kind in (Kind.WAITING, Kind.OUTSIDE)
        case Mistake.SHORT_DEADLINE:
            return part.kind in (Kind.COMPUTING, Kind.OUTSIDE)
        case Mistake.NONE | Mistake.HANG:
            return True


def step(random: Random, name: str) -> Step:
    part = PARTS[name]
    seconds = round(random.uniform(*part.seconds_range), 2)
    return Step(name, seconds, pieces=random.randint(2, 5), in_thread=random.random() < 0.3 and not part.needs_main_thread)
