"""Finds the facts of a released listing that no longer hold."""

import re
from collections import defaultdict
from collections.abc import Collection, Iterator

from listing import CONDITION, Listing


def reachable(listing: Listing, crates: Collection[str]) -> Listing:
    """The paths of `crates`, and every type that their signatures lead to."""
    by_owner = defaultdict(list)
    for path in listing:
        by_owner[path.split(".")[0]].append(path)
    pending = [owner for owner in by_owner if owner.split("::")[0] in crates]
    reached: Listing = {}
    while pending:
        for path in by_owner.pop(pending.pop(), []):
            reached[path] = listing[path]
            pending += re.findall(r"\w+(?:::\w+)+", " ".join(listing[path]))
    return reached


def holds(released: str, current: Collection[str]) -> bool:
    """A fact still holds if it has no new condition."""
    fact, *conditions = released.split(CONDITION)
    return any(now == fact and set(needs) <= set(conditions) for now, *needs in (one.split(CONDITION) for one in current))


def breaks(released: Listing, current: Listing) -> Iterator[str]:
    """A message for each path that was removed or changed."""
    for path, facts in sorted(released.items()):
        if path not in current:
            owner = path.rpartition(".")[0]
            if not owner or owner in current:
                yield f"{path} is gone"
        elif lost := [fact for fact in sorted(facts) if not holds(fact, current[path])]:
            lines = [f"was: {fact}" for fact in lost] + [f"now: {fact}" for fact in sorted(current[path] - facts)]
            yield "\n    ".join([f"{path} has changed", *lines])
