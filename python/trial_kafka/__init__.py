"""A simulated Kafka cluster for tests. Under pytest, use the `kafka` fixture."""

from trial_kafka.cluster import Cluster, ClusterError, RefusedError

__all__ = ["Cluster", "ClusterError", "RefusedError"]
