"""A client that supports pipelining and never retries a request implicitly."""

import asyncio
import collections
import time

from harness.side_by_side import encoded

# Node pauses are both shorter and longer than this, to cover late replies and timeouts.
TIMEOUT_S = 6
PAUSE_AFTER_AN_ERROR_S = 0.05
NOT_APPLIED = ("refused", "LOADING", "NOREPLICAS", "TRYAGAIN", "UNBLOCKED")
MAYBE_APPLIED = ("broken", "NOQUORUM")


class Failed(Exception):
    """`kind` is the first word of an error reply, or the type of connection failure."""

    def __init__(self, text):
        super().__init__(text)
        self.kind = text.split()[0]
        self.maybe_applied = self.kind not in NOT_APPLIED


async def read_reply(reader):
    line = (await reader.readuntil(b"\r\n")).decode()
    kind, text = line[0], line[1:-2]
    if kind in "+-:":
        return {"+": str, "-": Failed, ":": int}[kind](text)
    if int(text) < 0:
        return None
    if kind == "$":
        return (await reader.readexactly(int(text) + 2))[:-2].decode()
    replies = [await read_reply(reader) for _ in range(int(text))]
    return next((Failed(f"nested-{reply}") for reply in replies if isinstance(reply, Failed)), replies)


class Client:
    """A client of one node. It calls `record(node, asked, failure)` when each request ends."""

    def __init__(self, node, record):
        self._node, self._record = node, record
        self._writer = self._listener = None
        self._waiting = collections.deque()
        self._dialling = asyncio.Lock()

    async def ask(self, *words):
        return (await self.ask_all([words]))[0]

    async def ask_all(self, commands, may_reconnect=True):
        """Sends a pipeline on one connection. Returns its replies, or raises its first error."""
        asked = time.monotonic()
        replies = await self._exchange(commands) if may_reconnect or self._writer else [Failed("refused")]
        failure = next((reply for reply in replies if isinstance(reply, Failed)), None)
        self._record(self._node, asked, failure)
        if failure:
            await asyncio.sleep(PAUSE_AFTER_AN_ERROR_S)
            raise failure
        return replies

    async def insist(self, *words):
        """For what may be done twice: asks until it is answered."""
        async with asyncio.timeout(120):
            while True:
                try:
                    return await self.ask(*words)
                except Failed:
                    continue

    def close(self):
        if self._writer is not None:
            self._listener.cancel()
            self._writer.close()

    async def _exchange(self, commands):
        async with self._dialling:
            if self._writer is None:
                try:
                    reader, self._writer = await asyncio.open_connection("127.0.0.1", self._node.port)
                except OSError:
                    return [Failed("refused")]
                self._listener = asyncio.create_task(self._listen(reader))
        loop = asyncio.get_running_loop()
        replies = [loop.create_future() for _ in commands]
        self._waiting.extend(replies)
        self._writer.write(b"".join(map(encoded, commands)))
        timer = loop.call_later(TIMEOUT_S, self._writer.transport.abort)
        try:
            return [await asyncio.shield(reply) for reply in replies]
        finally:
            timer.cancel()

    async def _listen(self, reader):
        try:
            while True:
                reply = await read_reply(reader)
                self._waiting.popleft().set_result(reply)
        except (OSError, EOFError):
            self._writer.close()
            self._writer = None
            while self._waiting:
                self._waiting.popleft().set_result(Failed("broken"))
