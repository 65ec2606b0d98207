"""Merging results, refusing to publish them, and writing their tables."""

from xml.etree import ElementTree

import pytest
import summary
import tables
from results import MACHINE, Results, Run, Sample, WarmUp
from rows import DEFAULTS, KAFKA, KAFKA_SYNCED, PEAK, TRIAL, TRIAL_OS, named

RATES = {TRIAL: 100, TRIAL_OS: 400, KAFKA_SYNCED: 10, KAFKA: 200}


def measure(results, nodes=1, rates=RATES, rounds=4, warm_up=120, **figures):
    """Adds a run of the row with one partition."""
    run = len(results.runs)
    results.runs.append(Run("2026-01-01 00:00", "a machine", {"Trial": "1"}, "bench/run", 2, warm_up))
    for system, rate in rates.items():
        results.warm_ups.append(WarmUp(run, nodes, system, 1, 130, True))
        for offset in (-2, -1, 1, 2)[:rounds]:
            usual = {"value": rate + offset, "cpu": 1000 / rate, "generator_cores": 0.3, "broker_cores": 0.5, "others_share": 0.01}
            results.add(Sample(run, nodes, system, PEAK.name, usual | figures))
    results.add(Sample(run, nodes, MACHINE, PEAK.name, {"synced": 125, "unsynced": 2000, "loopback": 3000}))
    return results


def test_tables_show_wins_losses_and_limits():
    text = tables.render(measure(Results()))
    rows = [line for line in text.replace("\N{EN DASH}", "-").splitlines() if line.startswith("| 1 partition")]
    assert rows == [
        "| 1 partition | MB/s | 100 (98-102) | 200 (198-202) | **0.5** (0.485-0.515) | 125 | 3,000 |",
        "| 1 partition | MB/s | 100 (98-102) | 10 (8-12) | 10 (8.17-12.8) | 125 | 3,000 |",
        "| 1 partition | MB/s | 400 (398-402) | 200 (198-202) | 2 (1.97-2.03) | 2,000 | 3,000 | 2.5 | 5 |",
    ]


def test_the_summary_and_the_chart_begin_with_the_defaults():
    results = measure(Results(), rates=RATES | {TRIAL_OS: 199})
    assert tables.render(results).startswith("- **Defaults: Trial syncs, and Kafka does not.** Trial is ahead in 0 of 1 rows and behind in 1;")
    points = ElementTree.fromstring(summary.chart(results)).findall("{*}g")
    assert [each.get("class") for each in points] == ["behind", "ahead", "unclear"]


def test_a_lower_latency_has_a_ratio_above_one():
    results = measure(Results())
    for sample in results.samples:
        sample.row = "latency-1000"
    found = summary.advantage(results, 1, DEFAULTS, named("latency-1000"))
    assert (found.value, found.standing) == (2, "ahead")


def test_targets_are_met_or_missed():
    text = tables.targets(measure(Results()))
    assert "| defaults: at least Kafka's throughput | 1 partition | 0.5: **missed** |" in text
    assert "| neither synced: a third of Kafka's CPU per GB | 1 partition | 0.5: **missed** |" in text
    assert "| small batches, synced: 40% of the disk's limit | 1 partition | 80%: met |" in text


def test_noise_a_limiting_generator_and_a_cold_system_are_marked():
    results = measure(Results(), rates=RATES | {KAFKA_SYNCED: 100}, generator_cores=0.9)
    assert "102) † | 1 (0.961\N{EN DASH}1.04) ? |" in tables.render(results)
    next(each for each in results.warm_ups if each.system == KAFKA_SYNCED).is_level = False
    assert "102) †‡ |  |" in tables.render(results)


def test_only_three_nodes_carry_the_warning_about_starved_jvms():
    results = measure(Results())
    assert tables.STARVED not in tables.render(results)
    assert tables.STARVED in tables.render(measure(results, nodes=3))
    assert summary.advantage(results, 3, DEFAULTS, PEAK) is None


def test_only_the_text_between_the_markers_is_replaced():
    assert tables.replace_in(f"a\n{tables.BEGIN}old\n{tables.END}b\n", "new") == f"a\n{tables.BEGIN}\nnew\n\n{tables.END}b\n"
    with pytest.raises(ValueError, match="needs the lines"):
        tables.replace_in(f"a\n{tables.BEGIN}old\n", "new")


@pytest.mark.parametrize(
    ("flaw", "reason"),
    [
        ({"others_share": 0.4}, "took 40% of the CPU"),
        ({"rounds": 3}, "needs 4 rounds"),
        ({"rates": {TRIAL: 100}}, "each of the four systems"),
        ({"warm_up": 0}, "too short"),
        ({"nodes": 3}, "single node has not been measured"),
    ],
)
def test_flawed_results_are_not_published(flaw, reason):
    assert reason in measure(Results(), **flaw).obstacles()[0]


def test_a_merged_run_replaces_its_rows_and_keeps_the_others(tmp_path):
    measure(measure(Results(), others_share=0.4), nodes=3).save(tmp_path / "results.json")
    results = Results.read(tmp_path / "results.json")
    assert results.obstacles()[-1].endswith("--merge --nodes 1 --only p1")
    assert measure(results).obstacles() == []
    assert [len(results.rounds(nodes, TRIAL, PEAK)) for nodes in (1, 3)] == [4, 4]


def test_systems_from_different_runs_are_not_published():
    assert "different runs" in measure(measure(Results()), rates={TRIAL: 150}).obstacles()[0]


@pytest.mark.parametrize(("system", "share", "is_published"), [(TRIAL, 0.15, True), (TRIAL, 0.25, False), (KAFKA, 0.15, False)])
def test_steal_is_tolerated_only_where_it_favours_kafka(system, share, is_published):
    results = measure(Results())
    for sample in results.of(1, system, PEAK):
        sample.figures["others_share"] = share
    assert (results.obstacles() == []) == is_published
    assert list(results.disturbed(1, PEAK).values()) == [share]
