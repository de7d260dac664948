"""Loopback relays between nodes, so that links can be cut without root."""

import socket
import threading
from contextlib import suppress

from launcher import HOST


def shut(*sockets: socket.socket) -> None:
    for one in sockets:
        with suppress(OSError):
            one.shutdown(socket.SHUT_RDWR)


class Relay:
    """Carries the connections that one node dials to another, and with them all that it sends."""

    def __init__(self, target: int) -> None:
        self.target = target
        self.listener = socket.create_server((HOST, 0))
        self.port: int = self.listener.getsockname()[1]
        self.sockets: set[socket.socket] = set()
        self.lock = threading.Lock()
        self.refusing = False
        self.flowing = threading.Event()
        self.flowing.set()
        threading.Thread(target=self.accept, daemon=True).start()

    def stall(self) -> None:
        """Connections stay open, and nothing arrives until `heal`."""
        self.flowing.clear()

    def close(self) -> None:
        """Closes all connections, and new ones until `heal`. Stalled bytes are lost."""
        with self.lock:
            self.refusing = True
            shut(*self.sockets)

    def heal(self) -> None:
        self.refusing = False
        self.flowing.set()

    def accept(self) -> None:
        while True:
            near, _ = self.listener.accept()
            threading.Thread(target=self.serve, args=(near,), daemon=True).start()

    def serve(self, near: socket.socket) -> None:
        with near, suppress(OSError), socket.create_connection((HOST, self.target)) as far:
            with self.lock:
                if self.refusing:
                    return
                self.sockets |= {near, far}
            back = threading.Thread(target=self.copy, args=(far, near), daemon=True)
            back.start()
            self.copy(near, far)
            back.join()
            with self.lock:
                self.sockets -= {near, far}

    def copy(self, source: socket.socket, sink: socket.socket) -> None:
        with suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(1 << 16):
                self.flowing.wait()
                sink.sendall(data)
        self.flowing.wait()
        shut(source, sink)
