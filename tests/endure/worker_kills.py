"""Kills the node of blocked workers again and again while jobs are pushed through another node, and counts
the jobs that are lost. BRPOP may lose one for each connection and kill. BLMOVE and XREADGROUP must lose none.
"""

import argparse
import asyncio
import contextlib
import itertools
import pathlib
import random
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from client import Client, Failed  # noqa: E402
from harness.cluster import Cluster, Node  # noqa: E402

COMMANDS = ("BRPOP", "BLMOVE", "XREADGROUP")


def connect(node: Node) -> Client:
    return Client(node, lambda *_: None)


async def produce(client: Client, prefix: str, rate: float, pushed: dict[str, set[str]]) -> None:
    async def push(command: str, job: str) -> None:
        key = f"{prefix}:{command}"
        with contextlib.suppress(Failed):  # Only acknowledged jobs count.
            await client.ask(*(("XADD", key, "*", "job", job) if command == "XREADGROUP" else ("LPUSH", key, job)))
            pushed[command].add(job)

    for job in itertools.count():
        await asyncio.gather(
            *(push(command, str(job)) for command in COMMANDS), asyncio.sleep(random.expovariate(rate))
        )


async def work(client: Client, prefix: str, command: str, done: list[str]) -> None:
    """Runs until the connection breaks."""
    key = f"{prefix}:{command}"
    words = {"BRPOP": (key, 2), "BLMOVE": (key, f"{key}:working", "RIGHT", "LEFT", 2),
             "XREADGROUP": ("GROUP", "workers", "worker", "COUNT", 1, "BLOCK", 2000, "STREAMS", key, ">")}[command]
    while True:
        try:
            if (reply := await client.ask(command, *words)) and command == "BRPOP":
                done.append(reply[1])
        except Failed as failure:
            if failure.kind in ("broken", "refused"):
                return


async def kill_once(cluster: Cluster, number: int, workers: int, rate: float) -> dict[str, int]:
    """Returns how many jobs each command has lost."""
    victim, other = (cluster.nodes[(number + offset) % len(cluster.nodes)] for offset in (0, 1))
    client, producer, prefix = connect(other), connect(other), f"kill:{number}"
    pushed: dict[str, set[str]] = {command: set() for command in COMMANDS}
    done: list[str] = []
    await client.ask("XGROUP", "CREATE", f"{prefix}:XREADGROUP", "workers", 0, "MKSTREAM")
    working = asyncio.gather(
        *(work(connect(victim), prefix, command, done) for command in COMMANDS for _ in range(workers))
    )
    producing = asyncio.create_task(produce(producer, prefix, rate, pushed))
    await asyncio.sleep(random.uniform(0.5, 1.5))
    await asyncio.to_thread(victim.kill)
    await asyncio.gather(working, asyncio.sleep(0.5))
    producing.cancel()
    await asyncio.to_thread(victim.start)
    await asyncio.to_thread(victim.wait_ready)
    await asyncio.to_thread(cluster.settle)

    async def listed(*names: str) -> list[str]:
        return [job for name in names for job in await client.insist("LRANGE", f"{prefix}:{name}", 0, -1)]

    # The entries that the group has delivered must be pending, and the others must still be deliverable.
    read = ("XREADGROUP", "GROUP", "workers", "worker", "STREAMS", f"{prefix}:XREADGROUP")
    await client.insist(*read, ">")
    found = {"BRPOP": done + await listed("BRPOP"), "BLMOVE": await listed("BLMOVE", "BLMOVE:working"),
             "XREADGROUP": [fields[1] for _, fields in (await client.insist(*read, 0))[0][1]]}
    client.close()
    producer.close()
    if any(len(jobs) != len(set(jobs)) for jobs in found.values()):
        sys.exit(f"A job was delivered twice: {found}")
    lost = {command: len(pushed[command].difference(found[command])) for command in COMMANDS}
    print(
        f"kill {number + 1}, {victim.name}: {len(done)} of {len(pushed['BRPOP'])} jobs popped, lost {lost}", flush=True
    )
    return lost


async def kill_repeatedly(cluster: Cluster, options: argparse.Namespace) -> list[dict[str, int]]:
    return [await kill_once(cluster, number, options.workers, options.rate) for number in range(options.kills)]


def main() -> int:
    parser = argparse.ArgumentParser(prog="./kindred endure worker-kills", description=__doc__)
    parser.add_argument("--kills", type=int, default=74)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--workers", type=int, default=4, help="blocked connections for each command (default 4)")
    parser.add_argument("--rate", type=float, default=100, help="jobs per second for each command (default 100)")
    options = parser.parse_args()
    with Cluster(options.nodes, {"storage-engine": "rocksdb"}) as cluster:
        losses = asyncio.run(kill_repeatedly(cluster, options))
    failed = 0
    for command in COMMANDS:
        lost, allowed = [one[command] for one in losses], options.workers if command == "BRPOP" else 0
        print(f"{command}: {sum(lost)} jobs lost in {len(lost)} kills, at most {max(lost)} in one ({allowed} allowed)")
        failed += max(lost) > allowed
    print(f"{len(COMMANDS) - failed} passed, {failed} failed")
    return failed


if __name__ == "__main__":
    sys.exit(main())
