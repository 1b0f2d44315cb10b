"""An issuer of tokens (JWT). It signs with `openssl`, and serves its public key (JWKS) by HTTP."""

import base64
import json
import subprocess
import threading
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

NAME, AUDIENCE = "https://issuer.example", "kafka"


def _encoded(content) -> str:
    data = content if isinstance(content, bytes) else json.dumps(content).encode()
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def _openssl(*arguments, stdin=b"") -> bytes:
    command = ["openssl", *arguments]
    return subprocess.run(command, input=stdin, capture_output=True, check=True).stdout


class _Pages(BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.fetches += 1
        self._answer({"keys": [self.server.key]})

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self._answer({"access_token": self.server.handed_out})

    def _answer(self, content):
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(content).encode())

    def log_message(self, *_):
        pass


class Issuer(HTTPServer):
    """Serves inside a `with`."""

    def __init__(self, folder: Path):
        super().__init__(("127.0.0.1", 0), _Pages)
        self.key_file = folder / "issuer.pem"
        self.fetches = 0
        self.handed_out = None
        self.rotate()

    @property
    def settings(self) -> dict:
        """Of a broker that believes this issuer."""
        return {
            "sasl.enabled.mechanisms": "OAUTHBEARER",
            "sasl.oauthbearer.jwks.endpoint.url": f"http://127.0.0.1:{self.server_port}/keys",
            "sasl.oauthbearer.expected.issuer": NAME,
            "sasl.oauthbearer.expected.audience": AUDIENCE,
            "sasl.oauthbearer.clock.skew.seconds": 0,
        }

    def hand_out(self, token) -> dict:
        """Settings with which librdkafka fetches this token from here (KIP-768)."""
        self.handed_out = token
        return {
            "sasl.oauthbearer.method": "oidc",
            "sasl.oauthbearer.client.id": "any",
            "sasl.oauthbearer.client.secret": "any",
            "sasl.oauthbearer.token.endpoint.url": f"http://127.0.0.1:{self.server_port}/token",
        }

    def rotate(self):
        """Makes a new key, and withdraws the old one."""
        _openssl("genrsa", "-out", self.key_file, "2048")
        said = _openssl("rsa", "-in", self.key_file, "-noout", "-modulus").decode()
        modulus = _encoded(bytes.fromhex(said.removeprefix("Modulus=")))
        self.key = {"kty": "RSA", "kid": modulus[:12], "e": "AQAB", "n": modulus}

    def token(self, seconds=3600, **changed_claims) -> str:
        claims = {"sub": "alice", "iss": NAME, "aud": AUDIENCE, "exp": time.time() + seconds}
        header = {"alg": "RS256", "kid": self.key["kid"]}
        text = f"{_encoded(header)}.{_encoded(claims | changed_claims)}"
        signature = _openssl("dgst", "-sha256", "-sign", self.key_file, stdin=text.encode())
        return f"{text}.{_encoded(signature)}"

    def __enter__(self):
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()
        return self

    def __exit__(self, *error):
        self.shutdown()
        self.server_close()
