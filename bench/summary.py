"""The summary and the chart at the top of README.md: how the single node compares with Kafka's."""

import html
import math
from dataclasses import dataclass

import rules
from results import Results
from rows import DEFAULTS, HALF_PEAK, MEMORY, PAIRS, Pair, Row

CHART = "ratios.svg"
LABEL_WIDTH, PANEL_WIDTH, GAP, ROW_HEIGHT, TOP = 300, 200, 24, 22, 64
AXIS_MIN, AXIS_MAX = 0.25, 16
STYLE = (
    "text{font:13px sans-serif;fill:#1f2328}.title{font-weight:600}line{stroke:#d1d9e0}line.one{stroke:#59636e}"
    ".ahead{stroke:#0b62c4;fill:#0b62c4}.behind{stroke:#b8500a;fill:#b8500a}.unclear{stroke:#59636e;fill:#fff}"
)


@dataclass(frozen=True)
class Advantage:
    """How many times better Trial's median is than Kafka's: above 1 is a higher rate, or a lower latency."""

    value: float
    interval: tuple[float, float] | None
    """None with too few rounds."""

    @property
    def standing(self) -> str:
        low, high = self.interval or (1, 1)
        return "ahead" if low > 1 else "behind" if high < 1 else "unclear"


def advantage(results: Results, nodes: int, pair: Pair, row: Row) -> Advantage | None:
    """None if the row was not measured, or if the comparison would be unfair."""
    systems = (pair.trial, pair.kafka) if row.is_more_better else (pair.kafka, pair.trial)
    above, below = (results.median(nodes, system, row) for system in systems)
    # The two defaults run HALF_PEAK at different rates.
    is_same_load = row != MEMORY and (pair, row) != (DEFAULTS, HALF_PEAK)
    if not (above and below and is_same_load and nodes == 1 and all(results.was_level(nodes, system, row) for system in systems)):
        return None
    return Advantage(
        above / below,
        rules.ratio_interval(*(results.rounds(nodes, system, row) for system in systems)),
    )


def advantages(results: Results, pair: Pair) -> dict[Row, Advantage]:
    return {row: found for row in results.rows(1) if (found := advantage(results, 1, pair, row))}


def text(results: Results) -> str:
    """A line for each pair of systems, and the chart. Empty without a ratio."""
    lines = [line(pair, found) for pair in PAIRS if (found := advantages(results, pair))]
    return (
        "\n".join(
            [
                *lines,
                "",
                f"![The ratios of the tables below, with their confidence intervals]({CHART})",
            ]
        )
        if lines
        else ""
    )


def line(pair: Pair, found: dict[Row, Advantage]) -> str:
    count = {name: sum(each.standing == name for each in found.values()) for name in ("ahead", "behind", "unclear")}
    worst, best = (choose(found, key=lambda row: found[row].value) for choose in (min, max))
    return (
        f"- **{pair.title}.** Trial is ahead in {count['ahead']} of {len(found)} rows and behind in {count['behind']}; "
        f"the rounds cannot tell in {count['unclear']}. Its ratio goes from {found[worst].value:.2g} ({worst.label}) "
        f"to {found[best].value:.2g} ({best.label})."
    )


def chart(results: Results) -> str:
    """One panel for each pair, with a point and an interval for each row. A value beyond the axis is drawn at its end."""
    panels = [(pair, advantages(results, pair)) for pair in PAIRS]
    rows = [row for row in results.rows(1) if any(row in found for _, found in panels)]
    width, bottom = (
        LABEL_WIDTH + len(panels) * (PANEL_WIDTH + GAP),
        TOP + ROW_HEIGHT * len(rows),
    )
    parts = [f'<text x="8" y="{TOP + ROW_HEIGHT * index + 15}">{html.escape(row.label)}</text>' for index, row in enumerate(rows)]
    for place, (pair, found) in enumerate(panels):
        left = LABEL_WIDTH + place * (PANEL_WIDTH + GAP)
        parts.append(f'<text class="title" x="{left}" y="28">{pair.short_title}</text>')
        for tick in (AXIS_MIN, 1, 4, AXIS_MAX):
            x = position(left, tick)
            parts.append(f'<line class="{"one" if tick == 1 else ""}" x1="{x}" x2="{x}" y1="{TOP}" y2="{bottom}"/>')
            parts.append(f'<text x="{x}" y="{TOP - 8}" text-anchor="{"start" if tick == AXIS_MIN else "middle"}">{tick}</text>')
        parts += [point(found[row], left, TOP + ROW_HEIGHT * index + 11) for index, row in enumerate(rows) if row in found]
    parts.append(
        f'<text x="8" y="{bottom + 24}">Right of 1, Trial is better. Lines are 95% confidence intervals, cut off at 16; '
        "hollow points cannot be told from 1.</text>"
    )
    frame = f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {bottom + 36}" width="{width}"><style>{STYLE}</style>'
    return "\n".join([frame, '<rect width="100%" height="100%" fill="#fff"/>', *parts, "</svg>\n"])


def position(left: int, ratio: float) -> int:
    return round(left + PANEL_WIDTH * math.log(min(max(ratio, AXIS_MIN), AXIS_MAX) / AXIS_MIN, AXIS_MAX / AXIS_MIN))


def point(found: Advantage, left: int, y: int) -> str:
    low, high = (position(left, end) for end in found.interval or (found.value, found.value))
    return (
        f'<g class="{found.standing}" stroke-width="2"><path d="M{low} {y}H{high}"/><circle cx="{position(left, found.value)}" cy="{y}" r="4"/></g>'
    )
