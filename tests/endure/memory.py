"""Loads strings into nodes with a small memory-budget, and reads them back before and after a crash and a clean
restart. Fails on any error, wrong value or peak resident memory above the budget."""

import argparse
import asyncio
import os
import pathlib
import random
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from harness.cluster import Cluster  # noqa: E402
from harness.memory import peak_resident_bytes  # noqa: E402

MB = 1 << 20
PIPELINE = 16
READS_MAX = 200_000  # A larger data set is sampled.
STARTUP_TIMEOUT_S = 900  # After a crash, a node reads all its records.
NOISE = random.Random(1).randbytes(16 * MB)  # Values are cut from this, so that they cannot be compressed.


async def expect(reader, expected):
    at = 0
    while at < len(expected):
        got = await asyncio.wait_for(reader.read(len(expected) - at), 300)
        if not got or not expected.startswith(got, at):
            got += await reader.readline() if got.startswith(b"-") and b"\n" not in got else b""
            same = len(os.path.commonprefix([got, expected[at:]]))
            raise AssertionError(f"a node answered {got[max(same - 1, 0):][:200] or 'by disconnecting'}")
        at += len(got)


class Strings:
    """A data set whose values can be computed from their keys."""

    def __init__(self, total_bytes, value_bytes, clients):
        self._numbers = range(total_bytes // value_bytes)
        self._value_bytes = value_bytes
        self._clients = clients

    def write(self, ports):
        self._run(ports, self._numbers, lambda n: b"*3\r\n$3\r\nSET\r\n" + self._key(n) + self._value(n),
                  lambda _: b"+OK\r\n")

    def verify(self, ports):
        sample = random.Random(2).sample(self._numbers, min(len(self._numbers), READS_MAX))
        self._run(ports, sample, lambda n: b"*2\r\n$3\r\nGET\r\n" + self._key(n), self._value)

    @staticmethod
    def _key(number):
        return b"$16\r\nkey:%012d\r\n" % number

    def _value(self, number):
        start = number * 1_000_003 % (len(NOISE) - self._value_bytes)
        return b"$%d\r\n%b\r\n" % (self._value_bytes, NOISE[start:start + self._value_bytes])

    def _run(self, ports, numbers, request, reply):
        async def client(port, own):
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            for first in range(0, len(own), PIPELINE):
                batch = own[first:first + PIPELINE]
                parts = [batch] if self._value_bytes < 10_000 else [[number] for number in batch]
                for part in parts:  # Large values are built one at a time, to save the test's own memory.
                    writer.write(b"".join(map(request, part)))
                    await writer.drain()
                for part in parts:
                    await expect(reader, b"".join(map(reply, part)))
            writer.close()

        async def all_clients():
            await asyncio.gather(*(client(ports[i % len(ports)], numbers[i::self._clients])
                                   for i in range(self._clients)))
        asyncio.run(all_clients())


def peaks(nodes, directives, strings):
    """Yields the name of each phase and the highest peak resident memory of any node."""
    with Cluster(nodes, directives, ready_timeout_s=STARTUP_TIMEOUT_S) as cluster:
        def peak():
            return max(peak_resident_bytes(node.pid) for node in cluster.nodes)

        strings.write(cluster.ports)
        yield "load", peak()
        strings.verify(cluster.ports)
        yield "read", peak()
        for name, end in (("crash", cluster.kill), ("restart", cluster.stop)):
            end()
            cluster.start()
            strings.verify(cluster.ports)
            yield name, peak()


def main():
    parser = argparse.ArgumentParser(prog="./kindred endure memory", description=__doc__)
    parser.add_argument("--megabytes", type=int, default=2048, help="size of all values (2048)")
    parser.add_argument("--budget", type=int, default=256, help="memory-budget in MB (256)")
    parser.add_argument("--nodes", type=int, nargs="+", default=[1, 3])
    parser.add_argument("--value-bytes", type=int, nargs="+", default=[MB, 100_000, 10_000, 1000, 100])
    parser.add_argument("--clients", type=int, default=200, help=f"connections, each pipelining {PIPELINE} commands")
    parser.add_argument("--set", nargs=2, action="append", default=[], metavar=("DIRECTIVE", "VALUE"))
    options = parser.parse_args()
    directives = {"memory-budget": options.budget * MB, **dict(options.set)}
    verdicts = []
    for nodes in options.nodes:
        for value_bytes in options.value_bytes:
            print(f"{nodes} node(s), values of {value_bytes} bytes:", end="", flush=True)
            strings = Strings(options.megabytes * MB, value_bytes, options.clients)
            started = time.monotonic()
            try:
                for phase, peak in peaks(nodes, directives, strings):
                    verdicts.append(peak <= options.budget * MB)
                    print(f"  {phase} {peak // MB} MB at {time.monotonic() - started:.0f} s", end="", flush=True)
                print()
            except (AssertionError, ConnectionError) as error:
                verdicts.append(False)
                print(f"  FAILED: {error}")
    print(f"{verdicts.count(True)} passed, {verdicts.count(False)} failed")
    return 0 if all(verdicts) else 1


if __name__ == "__main__":
    sys.exit(main())
