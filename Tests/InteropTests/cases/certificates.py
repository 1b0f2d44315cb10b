"""Certificates that change while the broker runs, and the metrics page over TLS."""

import re
import shutil
import ssl

import wire
from cases.metrics import get
from cases.security import BROKER_RESOURCE
from definitions import API, errors
from harness import Context, case, require
from secure import CERTIFICATES, STORES, client_tls


def connect(broker) -> wire.Connection:
    tls = client_tls()
    tls.check_hostname = False
    return wire.Connection(broker.address, tls=tls)


def shown_name(broker) -> str:
    with connect(broker) as connection:
        return dict(connection.socket.getpeercert()["subjectAltName"])["DNS"]


@case(
    "a certificate is exchanged by file and by AlterConfigs; a bad one is not",
    own_process=True,
    full_only=True,
)
def exchange(context: Context):
    store = context.folder / "exchanged.pem"

    def install(name):
        shutil.copy(CERTIFICATES / name, store.with_suffix(".new")).replace(store)

    install("server.pem")
    settings = {"listeners": "SSL://127.0.0.1:0", "ssl.keystore.location": store}
    with context.own_broker(settings) as broker, connect(broker) as first:
        install("expired.pem")
        require("a line in the log", True, lambda: "keeps its old cert" in broker.log_text())
        assert shown_name(broker) == "localhost"

        install("elsewhere.pem")
        require("after the file changed", "elsewhere.example", lambda: shown_name(broker))

        # Over the connection that began with the first certificate.
        setting = "ssl.keystore.location"
        change = {"name": f"listener.name.ssl.{setting}", "value": STORES[setting]}
        resource = {"resourceType": BROKER_RESOURCE, "resourceName": "1", "configs": [change]}
        response = API("AlterConfigs", 2).ask(first, {"resources": [resource]})
        assert not errors(response), response
        require("after AlterConfigs", "localhost", lambda: shown_name(broker))


@case("a client's certificate is checked anew: its session is not resumed", own_process=True)
def resumption(context: Context):
    settings = STORES | {"listeners": "SSL://127.0.0.1:0", "ssl.client.auth": "required"}
    with context.own_broker(settings) as broker:
        for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
            tls, session = client_tls(), None
            tls.maximum_version = version
            tls.load_cert_chain(CERTIFICATES / "client.pem")
            for _ in range(2):
                with wire.Connection(broker.address) as connection:
                    connection.socket = tls.wrap_socket(
                        connection.socket, server_hostname="localhost", session=session
                    )
                    connection.ask(wire.API_VERSIONS, 0)
                    assert not connection.socket.session_reused, f"resumed with {version.name}"
                    session = connection.socket.session


@case("the metrics page speaks TLS, and can demand a certificate", own_process=True)
def metrics(context: Context):
    settings = STORES | {
        "metrics.listener": "https://127.0.0.1:0",
        "listener.name.metrics.ssl.client.auth": "required",
    }

    def page(certificate):
        tls = client_tls()
        if certificate:
            tls.load_cert_chain(CERTIFICATES / certificate)
        try:
            return get(broker, "/metrics", tls)
        except OSError as error:
            return str(error)

    with context.own_broker(settings) as broker:
        for certificate, may_read in ((None, False), ("stranger.pem", False), ("client.pem", True)):
            text = page(certificate)
            assert ("apus_build_info" in text) == may_read, f"with {certificate}: {text[:200]}"
        expiry = r'apus_certificate_expiry_timestamp_seconds{listener="METRICS"} \d{10}\n'
        assert re.search(expiry, text), "the page does not say when the certificate expires"
