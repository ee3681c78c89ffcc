"""Load generators for arbitrary commands, with one request in flight on each connection."""

import collections
import contextlib
import dataclasses
import re
import select
import selectors
import socket
import time

TIMEOUT_S = 600
REPEAT_TIMEOUT_S = 30


def encode(words):
    words = [word if isinstance(word, bytes) else str(word).encode() for word in words]
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%b\r\n" % (len(word), word) for word in words)


def template(commands):
    """Encodes commands such as "INCR a:%06d; SET b %100b" as a format string. Each placeholder has a fixed width."""
    def bulk(word):
        length = len(re.sub(r"%(\d+)[db]", lambda placeholder: " " * int(placeholder[1]), word))
        return f"${length}\r\n{word}\r\n"

    return "".join(f"*{len(words)}\r\n" + "".join(map(bulk, words)) for words in map(str.split, commands.split(";"))).encode()


def batches(command, count, words, size=1000):
    """Yields commands that together have the arguments words(0) to words(count - 1)."""
    for first in range(0, count, size):
        yield [*command, *(word for number in range(first, min(first + size, count)) for word in words(number))]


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
    latencies_s: list = dataclasses.field(default_factory=list)  # Only repeat() records them.

    @property
    def rate(self):
        return self.succeeded / self.seconds

    @property
    def p999_ms(self):
        return 1000 * sorted(self.latencies_s)[len(self.latencies_s) * 999 // 1000]


def open_links(stack, ports, clients):
    """Yields sockets that are spread over the ports and close with the ExitStack."""
    for number in range(clients):
        link = stack.enter_context(socket.create_connection(("127.0.0.1", ports[number % len(ports)])))
        link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        yield link


def repeat(ports, requests, reply_lines, clients, seconds):
    """Sends encoded pipelines from an endless iterator, and counts those that were answered. Raises at an error reply.

    The replies to a pipeline must have `reply_lines` lines. They are not parsed, so this is about as fast as a client in C.
    """
    with contextlib.ExitStack() as stack:
        poller = stack.enter_context(select.epoll())
        links = {link.fileno(): link for link in open_links(stack, ports, clients)}
        received = dict.fromkeys(links, b"\n")
        latencies, started = [], time.monotonic()
        sent = dict.fromkeys(links, started)
        for link in links.values():
            poller.register(link, select.EPOLLIN)
            link.sendall(next(requests))
        while links:
            if not (ready := poller.poll(REPEAT_TIMEOUT_S)):
                raise TimeoutError(f"no reply for {REPEAT_TIMEOUT_S} s")
            goes_on = time.monotonic() - started < seconds
            for number, _ in ready:
                if not (data := links[number].recv(16384)):
                    raise ConnectionError("the server closed a connection")
                data = received[number] = received[number] + data
                if b"\n-" in data:
                    raise RuntimeError("error reply: " + data.partition(b"\n-")[2][:300].decode(errors="replace"))
                if data.count(b"\n") > reply_lines:
                    now = time.monotonic()
                    latencies.append(now - sent[number])
                    sent[number] = now
                    received[number] = b"\n"
                    if goes_on:
                        links[number].sendall(next(requests))
                    else:
                        poller.unregister(links.pop(number))
        return Result(len(latencies), time.monotonic() - started, latencies_s=latencies)


def drive(ports, commands, clients, seconds=float("inf")):
    """Sends the commands, one at a time on each connection, until they or the seconds run out. Counts errors."""
    requests = map(encode, commands)
    result = Result()
    with contextlib.ExitStack() as stack:
        selector = stack.enter_context(selectors.DefaultSelector())
        for link in open_links(stack, ports, clients):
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
