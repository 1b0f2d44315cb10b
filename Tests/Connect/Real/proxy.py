"""A TCP proxy on loopback that a test can make faulty."""

import contextlib
import select
import socket
import threading
import time

SILENT, SLOW, HALF_CLOSED, HALF_OPEN, FILLING = "silent", "slow", "half-closed", "half-open", "filling"


class Proxy:
    """It passes bytes on until `fault` is set:

    SILENT       It takes connections and bytes, and passes nothing on. Those connections stay so when the fault ends.
    SLOW         It passes responses on at one byte a second.
    HALF_CLOSED  It closes its sending side towards each client, and goes on reading.
    HALF_OPEN    The connections that were open at `lose_connections` carry nothing, and neither side is told. New ones work.

    With `tls` it ends TLS, and collects responses so that its records have up to 16 KiB.
    """

    def __init__(self, lab, port, tls=None, is_postgres=False):
        self.target, self.tls, self.is_postgres = ("127.0.0.1", port), tls, is_postgres
        self.fault, self.generation, self.has_ended = None, 0, False
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self.serve, daemon=True).start()
        lab.addCleanup(self.end)

    def end(self):
        self.has_ended = True
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def lose_connections(self):
        self.generation += 1

    def serve(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.relay, args=(self.listener.accept()[0],), daemon=True).start()

    def relay(self, near):
        with contextlib.suppress(OSError), contextlib.ExitStack() as sockets:
            sockets.enter_context(near)
            if self.tls:
                if self.is_postgres:
                    near.recv(8)
                    near.sendall(b"S")
                near = sockets.enter_context(self.tls.wrap_socket(near, server_side=True))
            far = sockets.enter_context(socket.create_connection(self.target))
            if self.forward(near, far):
                if self.fault == HALF_CLOSED:
                    near.shutdown(socket.SHUT_WR)
                    far.close()
                while near.recv(1 << 16):
                    pass
                # The server must not learn that the client has given up.
                while not self.has_ended:
                    time.sleep(0.2)

    def forward(self, near, far):
        """Returns true if a fault has ended it, and false if one side has."""
        generation = self.generation
        while not self.has_ended:
            ready = select.select([near, far], [], [], 0.2)[0]
            if self.fault in (SILENT, HALF_CLOSED) or generation != self.generation:
                return True
            for source in ready:
                is_slow = source is far and self.fault == SLOW
                if source is far and self.tls:
                    time.sleep(0.005)
                if not (data := source.recv(1 if is_slow else 1 << 20)):
                    return False
                (far if source is near else near).sendall(data)
                if is_slow:
                    time.sleep(1)
        return False
