"""The cases of with_kafka.py, which need an Apache Kafka distribution."""
