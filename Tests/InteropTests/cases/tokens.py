"""Logins by OAUTHBEARER, with an issuer whose keys the broker fetches."""

import os
import time
from contextlib import contextmanager
from pathlib import Path
from unittest.mock import patch

import confluent_kafka
import wire
from cases import security
from definitions import API, errors, log_in
from harness import Context, case, require
from issuer import Issuer
from secure import client_tls

MECHANISM = "OAUTHBEARER"


@contextmanager
def broker_with_issuer(context: Context):
    with Issuer(context.folder) as issuer:
        with context.own_broker(security.SETTINGS | issuer.settings) as broker:
            yield broker, security.addresses(broker)["SASL_SSL"], issuer


def logs_in(connection, token) -> bool:
    response = log_in(connection, MECHANISM, f"n,,\1auth=Bearer {token}\1\1")
    return not errors(response) and not response["authBytes"]


def is_accepted(address, token) -> bool:
    with wire.Connection(address, tls=client_tls()) as connection:
        return logs_in(connection, token)


def is_served(connection) -> bool:
    try:
        return not errors(API("Metadata", 1).ask(connection, {}))
    except wire.Closed:
        return False


@case("clients log in with a signed token, and with a wrong token they do not", own_process=True)
def logins(context: Context):
    def by_kcat(address, mechanism, token, value):
        # Debian's librdkafka is built without OIDC, so kcat runs on that of confluent-kafka.
        [library] = Path(f"{confluent_kafka.__path__[0]}.libs").glob("librdkafka*")
        with patch.dict(os.environ, LD_PRELOAD=str(library), no_proxy="127.0.0.1"):
            security.by_kcat(address, mechanism, None, value, issuer.hand_out(token))

    clients = [security.by_confluent, security.by_kafka_python, security.by_aiokafka, by_kcat]
    with broker_with_issuer(context) as (broker, address, issuer):
        security.prepare(broker)
        right = issuer.token()
        signed, signature = right.rsplit(".", 1)
        forged = f"{signed}.{issuer.token(sub='bob').rsplit('.', 1)[1]}"
        security.try_logins(address, MECHANISM, clients, right, forged)
        for claims in ({"iss": "other"}, {"aud": "other"}, {"exp": 1}, {"nbf": time.time() + 600}):
            assert not is_accepted(address, issuer.token(**claims)), f"accepted with {claims}"

        unsigned = {
            "enable.sasl.oauthbearer.unsecure.jwt": "true",
            "sasl.oauthbearer.config": "principal=alice",
        }
        security.require_refused(
            "kcat", lambda: security.by_kcat(address, MECHANISM, None, "x", unsigned)
        )
        line = 'algorithm is "none"'
        require(f"the log says {line!r}", True, lambda: line in broker.log_text() or broker.tail())
        assert signature not in broker.log_text() and signed not in broker.log_text()


@case(
    "a login ends with its token, and an issuer's new key replaces the old",
    own_process=True,
    full_only=True,
)
def expiry_and_rotation(context: Context):
    with broker_with_issuer(context) as (_, address, issuer):
        with (
            wire.Connection(address, tls=client_tls()) as expiring,
            wire.Connection(address, tls=client_tls()) as renewed,
        ):
            old, end = issuer.token(), time.time() + 4
            brief = issuer.token(exp=end)
            assert logs_in(expiring, brief) and logs_in(renewed, brief)
            # Kafka takes one login a second on a connection.
            time.sleep(1.1)
            assert logs_in(renewed, old)
            require("served with an expired token", False, lambda: is_served(expiring), seconds=8)
            assert time.time() > end - 0.1, "the login has ended before its token"
            assert is_served(renewed), "a login that was renewed has ended with the first token"

        issuer.rotate()
        new = issuer.token()
        require("the new key is accepted", True, lambda: is_accepted(address, new))
        assert not is_accepted(address, old), "the withdrawn key is still accepted"
        assert issuer.fetches <= 3, f"unknown keys have caused {issuer.fetches} fetches"
