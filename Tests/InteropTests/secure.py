"""Settings for nodes and clients that speak TLS and log in, with the certificates of the tests."""

import ssl
import time
from pathlib import Path

CERTIFICATES = Path(__file__).resolve().parents[1] / "Certificates"
AUTHORITY = str(CERTIFICATES / "ca.pem")
PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
STORES = {
    "ssl.keystore.location": str(CERTIFICATES / "server.pem"),
    "ssl.truststore.location": AUTHORITY,
}
AUTHORIZER = {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}
#: Of a node whose traffic is all SASL_SSL. `node` may do everything, and `alice` nothing yet.
CLOSED_NODE = {
    **STORES,
    **AUTHORIZER,
    "listener.security.protocol.map": "SASL_SSL:SASL_SSL,CONTROLLER:SASL_SSL",
    "inter.broker.listener.name": "SASL_SSL",
    "sasl.enabled.mechanisms": "PLAIN",
    "sasl.mechanism.inter.broker.protocol": "PLAIN",
    "sasl.mechanism.controller.protocol": "PLAIN",
    "sasl.jaas.config": (
        f'{PLAIN} username="node" password="ours" user_node="ours" user_alice="hers";'
    ),
    "super.users": "User:node",
}
PASSWORDS = {"node": "ours", "alice": "hers"}


def client_tls() -> ssl.SSLContext:
    return ssl.create_default_context(cafile=AUTHORITY)


def librdkafka(address, mechanism, secret=None, user="alice") -> dict:
    """`secret` is a password or a token; by default the user's right password."""
    config = {
        "bootstrap.servers": address,
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": AUTHORITY,
        "sasl.mechanism": mechanism,
        "log_level": 0,
    }
    if mechanism == "OAUTHBEARER":
        # The client is not told when the token expires: that is for the broker to find.
        return config | {"oauth_cb": lambda _: (secret, time.time() + 3600)}
    return config | {"sasl.username": user, "sasl.password": secret or PASSWORDS[user]}
