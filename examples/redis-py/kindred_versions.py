"""Reads, merges and writes Kindred's versioned values with redis-py."""

import asyncio
import collections
import random
import time

import redis
from redis import exceptions

__all__ = ["AsyncVersions", "UnconfirmedWrite", "Versions"]

_Write = collections.namedtuple("_Write", "key field context data")


class UnconfirmedWrite(Exception):
    """A write that may have taken effect. It is no RedisError, so that retry loops for those do not repeat the change."""

    def __init__(self, write, reason):
        super().__init__(write, reason)
        self.write, self.reason = write, reason

    def __str__(self):
        return (f"The write of {self.write.key!r} is unconfirmed ({self.reason}). Pass this error to resume(), "
                "because another update() could apply the change twice.")


def _is_transient(error):
    if isinstance(error, (exceptions.AuthenticationError, exceptions.AuthorizationError, exceptions.DataError, UnicodeError)):
        return False
    # A failure need not be a RedisError: if another thread closes the connection, redis-py can raise ValueError.
    return (not isinstance(error, exceptions.ResponseError)
            or isinstance(error, (exceptions.TryAgainError, exceptions.ClusterDownError))
            or str(error).startswith(("NOQUORUM", "NOREPLICAS", "TRYAGAIN")))


def _unchanged(value):
    return value


def _as_bytes(text):
    return text.encode() if isinstance(text, str) else text


class _Steps:
    """The logic of both interfaces. Its generators yield (delay, client, command), and receive the reply or error."""

    def __init__(self, clients, merge, *, prefix="", encode=_unchanged, decode=_unchanged, attempts=20,
                 read_options=(), write_options=()):
        self._clients = list(clients) if isinstance(clients, (list, tuple)) else [clients]
        if not self._clients or attempts < 1:
            raise ValueError("Pass at least one client, and allow at least one attempt.")
        self._merge, self._encode, self._decode = merge, encode, decode
        self._prefix, self._attempts = _as_bytes(prefix), attempts
        self._read_options, self._write_options = read_options, write_options
        self._preferred = 0

    def _send(self, command, field):
        if field is not None:
            command += ("FIELD", field)
        first = self._preferred
        for attempt in range(self._attempts):
            index = (first + attempt) % len(self._clients)
            delay_s = random.uniform(0.5, 1) * min(2 ** attempt, 100) / 100 if attempt else 0
            try:
                reply = yield delay_s, self._clients[index], command
                self._preferred = index
                return reply
            except Exception as error:
                if not _is_transient(error):
                    raise
                self._preferred = index + 1
                if attempt + 1 == self._attempts:
                    raise

    def _read(self, key, field, *own):
        context, siblings = yield from self._send(("DGET", key, *self._read_options), field)
        # The caller's decode function gets its own data in the type that the client returns.
        own = [self._clients[0].get_encoder().decode(data) for data in own]
        return context, self._merge([self._decode(data) for data in (*siblings, *own)])

    def _data(self, value):
        return bytes(self._clients[0].get_encoder().encode(self._encode(value)))

    def _get(self, key, field):
        _, value = yield from self._read(self._prefix + _as_bytes(key), field)
        return value

    def _update(self, key, change, field):
        key = self._prefix + _as_bytes(key)
        context, value = yield from self._read(key, field)
        value = change(value)
        if value is None:
            raise TypeError("The change function returned None. It must return the new value.")
        yield from self._write(_Write(key, field, context, self._data(value)))
        return value

    def _write(self, write):
        # A retry sends the same context and data. A newer context would discard other clients' writes,
        # and changing a newer value could apply the change twice.
        key, field, context, data = write
        try:
            for attempt in range(1, self._attempts + 1):
                try:
                    yield from self._send(("DPUT", key, context, data, *self._write_options), field)
                    return
                except exceptions.ResponseError as error:
                    if "max-siblings=" not in str(error) or attempt == self._attempts:
                        raise
                # There is no room for another sibling, so merge it now as the next reader would have.
                context, value = yield from self._read(key, field, data)
                data = self._data(value)
        except Exception as error:
            # Even a refusal proves nothing, because redis-py may have sent the command more than once.
            raise UnconfirmedWrite(write, str(error)) from error


class Versions(_Steps):
    """Versioned values behind a Redis or RedisCluster client, or behind a list of clients to try in turn.

    `merge` turns a list of siblings, which is empty for a missing key, into one value. Its result must not depend
    on their order, on duplicates, or on a sibling that another one already includes.
    """

    def get(self, key, *, field=None):
        """Returns the merged value, and writes nothing."""
        return self._run(self._get(key, field))

    def update(self, key, change, *, field=None):
        """Calls `change` once with the merged value, and writes and returns its result."""
        return self._run(self._update(key, change, field))

    def resume(self, error):
        """Completes an UnconfirmedWrite, or raises another."""
        self._run(self._write(error.write))

    def _run(self, steps):
        advance, outcome = steps.send, None
        while True:
            try:
                delay_s, client, command = advance(outcome)
            except StopIteration as end:
                return end.value
            try:
                if delay_s:
                    time.sleep(delay_s)
                if isinstance(outcome, exceptions.RedisClusterException) and isinstance(client, redis.RedisCluster):
                    # redis-py 4.3 cannot refresh its slot map while it lacks a connection object for a dead node.
                    for node in list(client.nodes_manager.startup_nodes.values()):
                        client.get_redis_connection(node)
                    client.nodes_manager.initialize()
                advance, outcome = steps.send, client.execute_command(*command)
            except Exception as error:
                advance, outcome = steps.throw, error


class AsyncVersions(_Steps):
    """Versions for the clients of redis.asyncio. `merge` and `change` remain ordinary functions."""

    async def get(self, key, *, field=None):
        """Returns the merged value, and writes nothing."""
        return await self._run(self._get(key, field))

    async def update(self, key, change, *, field=None):
        """Calls `change` once with the merged value, and writes and returns its result."""
        return await self._run(self._update(key, change, field))

    async def resume(self, error):
        """Completes an UnconfirmedWrite, or raises another."""
        await self._run(self._write(error.write))

    async def _run(self, steps):
        advance, outcome = steps.send, None
        while True:
            try:
                delay_s, client, command = advance(outcome)
            except StopIteration as end:
                return end.value
            try:
                if delay_s:
                    await asyncio.sleep(delay_s)
                advance, outcome = steps.send, await client.execute_command(*command)
            except Exception as error:
                advance, outcome = steps.throw, error
