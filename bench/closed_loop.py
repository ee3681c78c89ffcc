"""A load generator for arbitrary commands. Unlike redis-benchmark, it counts errors and continues."""

import collections
import contextlib
import dataclasses
import selectors
import socket
import time

TIMEOUT_S = 600


def encode(words):
    words = [word if isinstance(word, bytes) else str(word).encode() for word in words]
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%b\r\n" % (len(word), word) for word in words)


def skip_reply(stream):
    """Reads one RESP2 reply. Returns its text if it is an error."""
    line = stream.readline()
    kind = line[:1]
    if not kind:
        raise ConnectionError("the server closed a connection")
    if kind == b"$" and line[1:2] != b"-":
        stream.read(int(line[1:]) + 2)
    elif kind == b"*":
        for _ in range(int(line[1:])):
            skip_reply(stream)
    return line[1:].decode().strip() if kind == b"-" else None


@dataclasses.dataclass
class Result:
    succeeded: int = 0
    seconds: float = 0
    errors: collections.Counter = dataclasses.field(default_factory=collections.Counter)

    @property
    def rate(self):
        return self.succeeded / self.seconds


def drive(ports, commands, clients, seconds=float("inf")):
    """Sends the commands, one at a time on each connection, until they or the seconds run out."""
    requests = map(encode, commands)
    result = Result()
    with contextlib.ExitStack() as stack:
        selector = stack.enter_context(selectors.DefaultSelector())
        for number in range(clients):
            link = stack.enter_context(socket.create_connection(("127.0.0.1", ports[number % len(ports)])))
            link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            selector.register(link, selectors.EVENT_READ, stack.enter_context(link.makefile("rb")))
        started = time.monotonic()

        def send(key):
            if time.monotonic() - started < seconds and (request := next(requests, None)):
                key.fileobj.sendall(request)
            else:
                selector.unregister(key.fileobj)

        for key in list(selector.get_map().values()):
            send(key)
        while selector.get_map():
            ready = selector.select(TIMEOUT_S)
            if not ready:
                raise TimeoutError(f"no reply for {TIMEOUT_S} s")
            for key, _ in ready:
                if error := skip_reply(key.data):
                    result.errors[error] += 1
                else:
                    result.succeeded += 1
                send(key)
        result.seconds = time.monotonic() - started
    return result
