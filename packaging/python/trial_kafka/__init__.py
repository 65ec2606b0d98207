"""A simulated Kafka cluster for tests. Under pytest, use the fixtures `kafka` and `trial_test`."""

from trial_kafka.cluster import Cluster, ClusterError, RefusedError

__all__ = ["Cluster", "ClusterError", "RefusedError"]
