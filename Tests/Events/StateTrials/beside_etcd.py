"""Measures three members of the example CompareAndSet beside three of etcd, with values of 100 bytes.

    beside_etcd.py PROGRAM [ROUNDS]

The front ends differ: the example takes lines through pipes, and etcd takes gRPC calls. One Python process drives both.
"""

import contextlib
import socket
import statistics
import struct
import subprocess
import sys
import tempfile
import time
import urllib.request

from members import free_ports, keep_busy, processor_seconds, start_members

DATA, HEADERS, RESET, SETTINGS, PING, GO_AWAY, WINDOW = 0, 1, 3, 4, 6, 7, 8


def frame(kind, flags, stream, body=b""):
    return struct.pack(">I", len(body))[1:] + struct.pack(">BBI", kind, flags, stream) + body


def counted(text):
    return bytes([len(text)]) + text.encode()


class EtcdMember:
    """A process, and just enough of HTTP/2 to call its Put and its Range. It has the calls of a `Member`."""

    def __init__(self, process, port):
        self.process, self.port = process, port

    def connect(self, method):
        self.socket = socket.create_connection(("127.0.0.1", self.port))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.sendall(
            b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0) + frame(WINDOW, 0, 0, struct.pack(">I", 1 << 30))
        )
        fields = {":path": f"/etcdserverpb.KV/{method}", ":authority": "etcd", "content-type": "application/grpc", "te": "trailers"}
        self.headers = b"\x83\x86" + b"".join(b"\x40" + counted(name) + counted(value) for name, value in fields.items())
        self.next_stream, self.numbers, self.answered, self.rest = 1, {}, set(), b""

    def fileno(self):
        return self.socket.fileno()

    def set_request(self, key, value):
        return b"\x0a" + counted(str(key)) + b"\x12" + counted(value)

    def get_request(self, key):
        return b"\x0a" + counted(str(key))

    def send(self, requests):
        frames = []
        for number, message in requests:
            frames.append(frame(HEADERS, 4, self.next_stream, self.headers))
            frames.append(frame(DATA, 1, self.next_stream, struct.pack(">BI", 0, len(message)) + message))
            # Later calls name the same fields by their places in the table, as gRPC's clients do.
            self.headers = b"\x83\x86\xc1\xc0\xbf\xbe"
            self.numbers[self.next_stream] = number
            self.next_stream += 2
        self.socket.sendall(b"".join(frames))

    def receive(self):
        data, start, responses = self.rest + self.socket.recv(1 << 20), 0, []
        while len(data) - start >= 9:
            head, flags, stream = struct.unpack_from(">IBI", data, start)
            kind, end = head & 255, start + 9 + (head >> 8)
            if end > len(data):
                break
            if kind == DATA:
                self.answered.add(stream)
            elif kind == HEADERS and flags & 1:
                # A call that fails has no message.
                responses.append((self.numbers.pop(stream), "is done" if stream in self.answered else "failed"))
                self.answered.discard(stream)
            elif kind in (SETTINGS, PING) and not flags & 1:
                self.socket.sendall(frame(kind, 1, 0, data[start + 9 : end] if kind == PING else b""))
            elif kind == GO_AWAY or (kind == RESET and stream in self.numbers):
                raise RuntimeError(f"etcd has ended a call: {data[start:end]!r}")
            start = end
        self.rest = data[start:]
        return responses


def start_etcd(directory, stack):
    ports = free_ports(6)
    urls = [f"http://127.0.0.1:{port}" for port in ports]
    cluster = ",".join(f"m{index}={urls[index + 3]}" for index in range(3))
    members = []
    for index in range(3):
        options = {
            "name": f"m{index}",
            "data-dir": f"{directory}/etcd-{index}",
            "listen-client-urls": urls[index],
            "advertise-client-urls": urls[index],
            "listen-peer-urls": urls[index + 3],
            "initial-advertise-peer-urls": urls[index + 3],
            "initial-cluster": cluster,
        }
        process = subprocess.Popen(["etcd", *(f"--{name}={value}" for name, value in options.items())], stderr=subprocess.DEVNULL)
        stack.callback(process.wait)
        stack.callback(process.kill)
        members.append(EtcdMember(process, ports[index]))
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    deadline = time.monotonic() + 60
    for url in urls[:3]:
        while True:
            try:
                direct.open(url + "/health", timeout=5).close()
                break
            except OSError:
                assert time.monotonic() < deadline, "etcd does not start"
                time.sleep(0.1)
    return members


def measure(members):
    """One round of one system."""
    figures = {}
    loads = {
        "writes": ("Put", lambda member, number: member.set_request(number % 1000, f"{number:0100}")),
        "reads": ("Range", lambda member, number: member.get_request(number % 1000)),
    }
    for what, (method, request) in loads.items():
        for member in members:
            if isinstance(member, EtcdMember):
                member.connect(method)
        count, spent, began = 40_000, processor_seconds(members), time.perf_counter()
        keep_busy(members, 64, count, request)
        figures[f"64 callers: {what} a second"] = count / (time.perf_counter() - began)
        figures[f"64 callers: {what} a processor second"] = count / (processor_seconds(members) - spent)
        medians = [statistics.median(keep_busy([member], 1, 500, request)) for member in members]
        figures[f"One caller: µs for one of the {what}, mean of the members"] = statistics.mean(medians) * 1e6
    return figures


def main(program, rounds="5"):
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
        sides = [start_members(program, directory, stack), start_etcd(directory, stack)]
        # The first round warms up.
        results = [[measure(side) for side in sides] for _ in range(int(rounds) + 1)][1:]
    version = subprocess.run(["etcd", "--version"], capture_output=True, text=True, check=True).stdout.split()[2]
    print(f"| | Apus | etcd {version} | Ratio |\n|---|---:|---:|---:|")
    for what in results[0][0]:
        ours, theirs = (statistics.median(result[side][what] for result in results) for side in (0, 1))
        print(f"| {what} | {ours:,.0f} | {theirs:,.0f} | {ours / theirs:.2f} |")


if __name__ == "__main__":
    main(*sys.argv[1:])
