"""The shop's orders on a cluster that responds late. The `kafka` fixture (docs/pytest.md) fails a test that duplicates one."""

import orders
import pytest

LATE_RESPONSE = "delay the response to the next Produce for 3s"


# Remove the marker to see the finding.
@pytest.mark.xfail(reason="the order is written twice", raises=pytest.fail.Exception, strict=True)
def test_an_order_is_sent_again_after_a_timeout(kafka):
    producer = orders.producer(kafka.bootstrap, patience_ms=1_000)
    orders.place_carelessly(producer, "first")
    kafka.fault(LATE_RESPONSE)
    orders.place_carelessly(producer, "second")


def test_an_order_is_placed_once(kafka):
    producer = orders.careful_producer(kafka.bootstrap)
    orders.place(producer, "first")
    kafka.fault(LATE_RESPONSE)
    orders.place(producer, "second")
