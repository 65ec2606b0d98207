"""The results in the format of `broker bench report`, which plots every round and every warm-up window."""

from typing import Any

from results import JAVA_CLIENTS, MACHINE, Results
from rows import DEFAULTS, HALF_PEAK, MEMORY, PAIRS, SYNCING, SYSTEMS, Kind, Pair, Row, counted, named

PANELS = {
    Kind.PRODUCE: "produce throughput",
    Kind.READ_DISK: "read throughput",
    Kind.READ_CACHE: "read throughput",
    Kind.LATENCY: "p99 latency",
    Kind.COMMIT_LATENCY: "p99 latency",
    Kind.TRANSACTIONS: "transactions",
    Kind.MEMORY: "memory",
}
DETAILS = {"median": ("median latency", "ms"), "cpu": ("CPU time of all brokers", "s/GB"), "memory": ("peak memory of all brokers", "MB")}
"""Less is better in all of them."""
METHOD = [
    "The brokers and the load generator share the machine. Clusters are warmed up until their rate is level, then measured in alternating rounds.",
    "The machine's limit is the lower of what a plain program gets from the disk and from loopback.",
    "Three JVMs on a few cores starve each other, so the ratios for three nodes favour Trial.",
    "bench/README.md describes the method.",
]

Entry = dict[str, Any]


def measurements(results: Results) -> dict[str, Any]:
    trial, kafka, machine = figures = [list[Entry]() for _ in range(3)]
    for nodes in results.sizes():
        for pair in PAIRS:
            for row in results.rows(nodes):
                if pair != DEFAULTS or row not in (HALF_PEAK, MEMORY):
                    trial += rounds(results, nodes, pair, pair.trial, row)
                    kafka += rounds(results, nodes, pair, pair.kafka, row)
                    machine += limit(results, nodes, pair, row)
    # The report orders sections as it first meets them, so the warm-ups follow the comparisons.
    for warm_up in results.current_warm_ups():
        title = "Java clients" if warm_up.system == JAVA_CLIENTS else SYSTEMS[warm_up.system]
        part = f" (part {warm_up.run + 1})" if len(results.runs) > 1 else ""
        section = f"Warm-up{part}, {counted(warm_up.nodes, 'node')}: {title}{'' if warm_up.is_level else ' (not level)'}"
        for name, windows in warm_up.windows.items():
            row = named(name)
            entries = [entry(section, row.label, f"after {seconds:.0f} s", row.unit, "more", [rate]) for seconds, rate in windows]
            (kafka if title.startswith("Kafka") else trial).extend(entries)
    run = results.runs[-1]
    command = "; ".join(each.command for each in results.runs)
    common = {"date": run.date, "machine": run.machine, "versions": run.versions, "command": command, "method": METHOD}
    names = ("Trial", "Apache Kafka", "the machine's limit")
    return {
        "title": "Trial and Apache Kafka",
        "systems": [{"name": name, **common, "figures": own} for name, own in zip(names, figures, strict=True) if own],
    }


def entry(section: str, name: str, case: str, unit: str, better: str, values: list[float]) -> Entry:
    return {"section": section, "name": name, "case": case, "unit": unit, "better": better, "rounds": values}


def section_of(nodes: int, pair: Pair) -> str:
    return f"{counted(nodes, 'node')}: {pair.title}"


def rounds(results: Results, nodes: int, pair: Pair, system: str, row: Row) -> list[Entry]:
    section, better = section_of(nodes, pair), "more" if row.is_more_better else "less"
    entries = [entry(section, PANELS[row.kind], row.label, row.unit, better, results.rounds(nodes, system, row))]
    if pair != DEFAULTS:
        case = row.label.replace(" p99", "")
        entries += [entry(section, name, case, unit, "less", results.rounds(nodes, system, row, key)) for key, (name, unit) in DETAILS.items()]
    return [each for each in entries if each["rounds"]]


def limit(results: Results, nodes: int, pair: Pair, row: Row) -> list[Entry]:
    if row.unit != "MB/s":
        return []
    keys = ("synced" if pair.trial in SYNCING else "unsynced", "loopback")
    values = [min(each.figures[key] for key in keys if key in each.figures) for each in results.of(nodes, MACHINE, row)]
    return [entry(section_of(nodes, pair), PANELS[row.kind], row.label, row.unit, "more", values)] if values else []
