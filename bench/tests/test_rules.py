"""The rules that judge measurements, and the choice of rows."""

import pytest
import rows
import rules
from rules import chance, is_busy, is_generator_bound, is_level, is_noise


def test_a_rate_is_level_once_it_stops_rising():
    rising = [10, 20, 40, 60, 80, 95]
    assert not is_level(rising)
    assert is_level([*rising, 100, 98, 103, 101, 104])


def test_level_needs_six_windows_and_ignores_one_outlier():
    assert not is_level([100] * 5)
    assert is_level([100, 100, 100, 100, 100, 190])


def test_a_machine_is_busy_above_a_tenth_on_average():
    assert not is_busy([0.01, 0.02, 0.2, 0.01])
    assert is_busy([0.01, 0.02, 0.8, 0.01])


def test_a_generator_is_the_limit_if_it_fills_a_core_and_uses_more_than_the_brokers():
    assert is_generator_bound(0.95, 0.5)
    assert not is_generator_bound(0.85, 1.1)
    assert not is_generator_bound(0.3, 0.1)


def test_chances_are_those_of_the_report():
    # The cases of reports/figures/src/noise.rs.
    assert chance([1, 2, 3], [4, 5, 6]) == pytest.approx(2 / 20)
    assert chance([1, 2, 3, 4, 5], [6, 7, 8, 9, 10]) == pytest.approx(2 / 252)
    assert chance([1, 2, 3, 4, 7], [5, 6, 8, 9, 10]) == pytest.approx(8 / 252)
    assert chance([1, 1, 1], [1, 1, 1]) == 1


def test_intervals_are_those_of_the_report():
    assert rules.ratio_interval([10, 20, 40, 80, 160], [1, 2, 5, 10, 100]) == (0.4, 80)
    assert rules.ratio_interval([10, 20, 40, 80], [1, 2, 5, 10]) == (1, 80)
    assert rules.ratio_interval([10, 20, 40], [1, 2, 5]) is None


def test_four_rounds_differ_only_if_they_do_not_overlap():
    assert not is_noise([1, 2, 3, 4], [5, 6, 7, 8])
    assert is_noise([1, 2, 3, 5], [4, 6, 7, 8])


def test_bytes_in_flight_are_bounded_by_batches_and_by_requests():
    kibibytes = {name: rows.named(name).bytes_in_flight // 1024 for name in ("p1", "p100", "big-batches", "producers-32", "rdkafka-p100")}
    assert kibibytes == {"p1": 80, "p100": 5120, "big-batches": 5120, "producers-32": 2560, "rdkafka-p100": 80}


def test_options_select_rows():
    assert [row.name for row in rows.select(3, [], [])] == list(rows.REPLICATED)
    assert [row.name for row in rows.select(3, ["reads", "memory", "p100"], [10])] == ["p10", *rows.GROUPS["reads"]]
