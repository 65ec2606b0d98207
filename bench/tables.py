"""The result tables of README.md."""

from collections.abc import Sequence

import rules
import summary
from results import JAVA_CLIENTS, MACHINE, Results
from rows import DEFAULTS, HALF_PEAK, MEMORY, PAIRS, SYNCING, SYSTEMS, TRIAL, UNSYNCED, Pair, Row, counted
from targets import TARGETS, Figure, Target

BEGIN, END = "<!-- figures: bench/run --write -->\n", "<!-- end of the figures -->\n"
BEGIN_TLS = "<!-- figures: bench/run --tls --write -->\n"
NOISE, GENERATOR_BOUND, NOT_LEVEL = "?", "†", "‡"
LEGEND = (
    "A figure is the median of the rounds, with the lowest and the highest in parentheses. A ratio says how many times better Trial is, "
    "so above 1 is a higher rate or a lower latency, and has its 95% confidence interval in parentheses. "
    f"**Bold**: Trial's median is worse. {NOISE} The interval includes 1, so these rounds cannot tell which is better. "
    f"{GENERATOR_BOUND} The load generator was the limit. {NOT_LEVEL} The system's rate was not level at the end of its warm-up, "
    "so the row has no ratio. Disk and loopback are [the machine's limits](#the-machines-limits)."
)
STARVED = "The brokers and the load generator share one machine. Several JVMs on a few cores starve each other, so these rows have no ratios."


def render(results: Results) -> str:
    blocks = [block for block in (summary.text(results), LEGEND) if block]
    for nodes in results.sizes():
        tables = [f"**{pair.title}**\n\n{text}" for pair in PAIRS if (text := comparison(results, nodes, pair))]
        if tables:
            blocks += [f"### {counted(nodes, 'node')}", *([STARVED] if nodes > 1 else []), *tables]
    if megabytes := results.median(1, TRIAL, MEMORY):
        blocks += ["### Memory", f"A Trial node with {MEMORY.partitions:,} partitions peaks at {number(megabytes)} MB."]
    return "\n\n".join([*blocks, "### Conditions", *conditions(results)])


def render_tls(results: Results) -> str:
    tables = [f"**{pair.title}**\n\n{text}" for pair in PAIRS if (text := comparison(results, 1, pair))]
    return "\n\n".join([*tables, *conditions(results)])


def replace_in(page: str, tables: str, marker: str = BEGIN) -> str:
    """The page with `tables` between its markers. Raises ValueError if a marker is missing."""
    before, begin, rest = page.partition(marker)
    _, end, after = rest.partition(END)
    if not begin or not end:
        raise ValueError(f"the page needs the lines {marker.strip()} and {END.strip()}")
    return f"{before}{marker}\n{tables}\n\n{END}{after}"


def number(value: float | None) -> str:
    """Three significant digits, or a whole number."""
    return "" if value is None else f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def table(labels: Sequence[str], columns: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    """Labels are aligned left and columns right. Empty without rows."""
    lines = [f"| {' | '.join(cells)} |" for cells in ([*labels, *columns], *rows)]
    return "\n".join([lines[0], f"|{'---|' * len(labels)}{'--:|' * len(columns)}", *lines[1:]]) if rows else ""


def comparison(results: Results, nodes: int, pair: Pair) -> str:
    rows = []
    for row in results.rows(nodes):
        trial, kafka = cell(results, nodes, pair.trial, row), cell(results, nodes, pair.kafka, row)
        # The two defaults run HALF_PEAK at different rates.
        if row == MEMORY or not (trial or kafka) or (pair == DEFAULTS and (row == HALF_PEAK or not (trial and kafka))):
            continue
        rate = results.median(nodes, pair.trial, row, "rate") if row == HALF_PEAK else None
        label = f"{row.label} ({rate:,.0f} records/s)" if rate else row.label
        limits = [results.median(nodes, MACHINE, row, name) for name in ("synced" if pair.trial in SYNCING else "unsynced", "loopback")]
        cpu = [results.median(nodes, system, row, "cpu") for system in (pair.trial, pair.kafka) if pair == UNSYNCED]
        rows.append([label, row.unit, trial, kafka, ratio_cell(summary.advantage(results, nodes, pair, row)), *map(number, limits + cpu)])
    cpu_columns = ["Trial CPU, s/GB", "Kafka CPU, s/GB"] if pair == UNSYNCED else []
    return table(["", "unit"], ["Trial", "Kafka", "ratio", "disk", "loopback", *cpu_columns], rows)


def cell(results: Results, nodes: int, system: str, row: Row) -> str:
    if (value := results.median(nodes, system, row)) is None:
        return ""
    generator, brokers = (results.median(nodes, system, row, name) or 0.0 for name in ("generator_cores", "broker_cores"))
    marks = GENERATOR_BOUND if rules.is_generator_bound(generator, brokers) else ""
    marks += "" if results.was_level(nodes, system, row) else NOT_LEVEL
    rounds = results.rounds(nodes, system, row)
    spread = f" {span(min(rounds), max(rounds))}" if len(rounds) > 1 else ""
    return f"{number(value)}{spread} {marks}".strip()


def span(low: float, high: float) -> str:
    return f"({number(low)}\N{EN DASH}{number(high)})"


def ratio_cell(found: summary.Advantage | None) -> str:
    if found is None:
        return ""
    value = f"**{number(found.value)}**" if found.value < 1 else number(found.value)
    return " ".join([value, *([span(*found.interval)] if found.interval else []), *([NOISE] if found.standing == "unclear" else [])])


def targets(results: Results) -> str:
    rows, title = [], ""
    for target in TARGETS:
        cells = [verdict(target, target.figure(results, nodes)) for nodes in results.sizes()]
        if any(cells):
            rows.append(["" if target.title == title else target.title, target.case, *(each or "not measured" for each in cells)])
            title = target.title
    return table(["target", "case"], [counted(nodes, "node") for nodes in results.sizes()], rows)


def verdict(target: Target, figure: Figure | None) -> str:
    if figure is None:
        return ""
    return f"{NOISE + ' ' if figure.is_noise else ''}{number(figure.value)}{target.unit}: {'met' if target.is_met(figure) else '**missed**'}"


def conditions(results: Results) -> list[str]:
    warm_ups = results.current_warm_ups()
    starts = {f"{counted(each.nodes, 'node')}: {SYSTEMS[each.system]}": number(each.start_seconds) for each in warm_ups if each.system in SYSTEMS}
    runs = []
    for index, run in enumerate(results.runs):
        retries = f" Failed once and repeated: {', '.join(run.retries)}." if run.retries else ""
        versions = ", ".join(f"{name} {version.partition(' (')[0]}" for name, version in run.versions.items())
        line = f"- {run.machine}; {versions}.{retries}"
        if line not in runs and any(each.run == index for each in results.samples):
            runs.append(line)
    if any(each.system == JAVA_CLIENTS and not each.is_level for each in warm_ups):
        runs.append("- The Java clients were not level at the end of their warm-up.")
    for nodes in results.sizes():
        for row in results.rows(nodes):
            for title, share in results.disturbed(nodes, row).items():
                runs.append(f"- {counted(nodes, 'node')}, `{row.name}`: other processes and steal took {share:.0%} while measuring {title}.")
    return [block for block in (table([""], ["start to first response, s"], list(starts.items())), "\n".join(runs)) if block]
