"""A RESP3 connection that collects push messages."""

import socket

from differential.replies import Reader, command
from harness.wait import wait_until


def _plain(reply):
    kind, content = reply
    if kind == b"_" or content is None:
        return None
    if kind == b"%":
        return {_plain(name): _plain(value) for name, value in content}
    if isinstance(content, list):
        return [_plain(element) for element in content]
    return int(content) if kind == b":" else content.decode()


class PushClient:
    """Replies and pushes are texts, numbers, None, lists and dicts; an error is its text."""

    def __init__(self, port):
        self._socket = socket.create_connection(("127.0.0.1", port), timeout=30)
        self._reader = Reader(self._socket)
        self._pushes = []
        self.ask("HELLO", 3)

    def close(self):
        self._reader = None
        self._socket.close()

    def _send(self, words):
        self._socket.sendall(command([str(word).encode() for word in words]))

    def ask(self, *words):
        self._send(words)
        while (reply := self._reader.read())[0] == b">":
            self._pushes.append(_plain(reply))
        return _plain(reply)

    def listen(self, pattern):
        self._send(["PSUBSCRIBE", pattern])
        self._reader.read()

    def pushes(self):
        """Returns the pushes received since the last call."""
        self.ask("PING")
        taken, self._pushes = self._pushes, []
        return taken

    def pushes_until(self, is_last, timeout_s=20):
        """Waits for a push that satisfies `is_last` and returns the pushes received."""
        wait_until(lambda: self.ask("PING") and any(map(is_last, self._pushes)), timeout_s, "a push comes")
        return self.pushes()
