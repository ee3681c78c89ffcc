"""Runs each request of client_helpers_test.py with every kind of redis-py client: driver.py PORT ..."""

import asyncio
import concurrent.futures
import itertools
import json
import logging
import sys

import redis
import redis.asyncio
from kindred_versions import AsyncVersions, UnconfirmedWrite, Versions

PORTS = [int(port) for port in sys.argv[1:]]


def merge(siblings):
    return {writer: max(counts.get(writer, 0) for counts in siblings) for writer in set().union(*siblings)}


class Variant:
    def __init__(self, library, is_cluster, is_decoded, protocol):
        self.name = f"{library.__name__},cluster={is_cluster},decoded={is_decoded},resp={protocol}:"
        self.is_async = library is redis.asyncio
        self.mark = "|" if is_decoded else b"\xff"  # This byte is not valid in UTF-8.
        options = {"socket_timeout": 5, "decode_responses": is_decoded, **({"protocol": 3} if protocol == 3 else {})}
        nodes = [library.cluster.ClusterNode("127.0.0.1", port) for port in PORTS]
        self.clients = (library.RedisCluster(startup_nodes=nodes, **options) if is_cluster
                        else [library.Redis(host="127.0.0.1", port=port, **options) for port in PORTS])

    def encode(self, value):
        return self.mark + (json.dumps(value) if self.mark == "|" else json.dumps(value).encode())

    def call(self, method, *arguments, **options):
        return method(*arguments, **options) if self.is_async else asyncio.to_thread(method, *arguments, **options)

    async def run(self, key, writers, count, attempts, read, write, field=None):
        versions = (AsyncVersions if self.is_async else Versions)(
            self.clients, merge, prefix=self.name, encode=self.encode, attempts=attempts, read_options=read,
            write_options=write, decode=lambda data: json.loads(data.removeprefix(self.mark)))
        resumed = []

        async def increment(writer):
            for _ in range(count):
                try:
                    await self.call(versions.update, key, lambda old: {**old, writer: old.get(writer, 0) + 1}, field=field)
                except UnconfirmedWrite as error:
                    resumed.append(error)
                    await self.call(versions.resume, error)

        try:
            await asyncio.gather(*map(increment, writers))
            return self.name, [await self.call(versions.get, key, field=field), len(resumed)]
        except (redis.ResponseError, UnconfirmedWrite) as error:
            return self.name, str(error)


async def main():
    logging.disable()  # redis-py 4.3 logs a traceback for every error that it also raises.
    asyncio.get_running_loop().set_default_executor(concurrent.futures.ThreadPoolExecutor(32))
    variants = [Variant(*kind) for kind in itertools.product(
        (redis, redis.asyncio), (False, True), (False, True), (2, 3) if redis.VERSION >= (5,) else (2,))]
    for line in sys.stdin:
        print(json.dumps(dict(await asyncio.gather(*(one.run(**json.loads(line)) for one in variants)))), flush=True)


asyncio.run(main())
