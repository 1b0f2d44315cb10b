"""The cases, in the order of a run: importing a module adds its cases to the list."""

from importlib import import_module

import harness

MODULES = (
    "versions",
    "matrix",
    "consuming",
    "topics",
    "administration",
    "refusals",
    "metrics",
    "security",
    "audit",
    "tokens",
    "certificates",
    "quotas",
    "load",
    "every_api",
    "bad_input",
    "groups",
    "shares",
    "transactions",
    "protobuf",
    "swift_client",
    "avro_oracles",
    "schemas",
    "over_http",
    "frozen",
    "three_brokers",
    "zookeeper_era",
    "image",
    "reassignment",
    "balancing",
    "tiered",
    "standby",
    "runbook",
    "procedures",
    "shell",
    "manual",
    "crash",
    "volume",
    "stopping",
    "stored",
)


def all_cases() -> list:
    for module in MODULES:
        import_module(f"cases.{module}")
    return harness.CASES
