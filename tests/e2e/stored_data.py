#!/usr/bin/python3
"""Writes the fixtures of stored_data_test.py: KINDRED_SERVER=OLD_SERVER tests/e2e/stored_data.py COMMIT

Each fixture holds the cleanly stopped data directories of three nodes, with one backup in each.
The data set below must not change while fixtures that contain it are kept.
"""

import contextlib
import pathlib
import sys
import tarfile

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent))

from harness.clients import connect  # noqa: E402
from harness.cluster import Cluster  # noqa: E402
from harness.process import reserved_ports  # noqa: E402
from harness.wait import wait_until  # noqa: E402

FIXTURES = HERE / "fixtures"
ENGINES = ("rocksdb", "lmdb")
PORTS = range(11701, 11707)  # A data directory records the addresses of the members.
BACKUP = "fixture"
SIZES = (5, 1500)  # A large collection stores its elements in separate records.
YEAR_2200_MS = 7_258_118_400_000
SCRIPT = "redis.call('RPUSH', KEYS[2], 'entry') return redis.call('INCR', KEYS[1])"
LIBRARY = "#!lua name=stored\nredis.register_function('add', function(keys) return redis.call('INCR', keys[1]) end)"


@contextlib.contextmanager
def unstarted_cluster(engine):
    with reserved_ports(PORTS):
        cluster = Cluster(3, {"storage-engine": engine, "workers": 2, "request-timeout-ms": 10000},
                          ports=list(zip(PORTS[::2], PORTS[1::2])))
        try:
            yield cluster
        finally:
            cluster.destroy()


def write_collections(client, size):
    names = [f"e{number}" for number in range(size)]
    client.hset(f"hash:{size}", mapping=dict(zip(names, range(size))))
    client.hdel(f"hash:{size}", "e1")
    client.pexpireat(f"hash:{size}", YEAR_2200_MS)
    client.sadd(f"set:{size}", *names)
    client.srem(f"set:{size}", "e1")
    client.zadd(f"zset:{size}", dict(zip(names, range(size))))
    client.zincrby(f"zset:{size}", 0.5, "e1")
    client.rpush(f"list:{size}", *names)
    client.lpop(f"list:{size}")
    pipeline = client.pipeline(transaction=False)
    for number, name in enumerate(names, 1):
        pipeline.xadd(f"stream:{size}", {"name": name}, id=f"{number}-0")
    pipeline.execute()
    client.xgroup_create(f"stream:{size}", "group", 0)
    client.xreadgroup("group", "consumer", {f"stream:{size}": ">"}, count=3)
    client.xack(f"stream:{size}", "group", "1-0")


def write_redis_data(nodes):
    """Writes the part of the data set that redis-server can hold too. `nodes` has three elements."""
    client = connect(nodes[0])
    client.mset({f"string:{number}": number for number in range(100)})
    client.delete("string:0")
    client.set("expiring", "value", pxat=YEAR_2200_MS)
    client.set("large string", "0123456789" * 200_000)
    client.setbit("bitmap", 1001, 1)
    client.pfadd("hyperloglog", *range(100))
    client.geoadd("geo", (13.361389, 38.115556, "Palermo"))
    for size in SIZES:
        write_collections(client, size)
    client.script_load(SCRIPT)
    client.function_load(LIBRARY)
    for node in nodes:
        connect(node).incr("counter")
        connect(node).eval(SCRIPT, 2, "{tag}count", "{tag}log")
        connect(node).pipeline().incr("{tag}count").sadd("{tag}set", "member").execute()
    connect(nodes[1], db=2).set("flushed", "value")
    connect(nodes[1], db=2).flushdb()
    connect(nodes[1], db=3).set("string:1", "in another database")
    connect(nodes[1]).swapdb(3, 4)
    client.execute_command("ACL", "SETUSER", "reader", "on", ">password", "~string:*", "+get")


def without_host_details(member):
    if pathlib.PurePath(member.name).name.startswith("LOG"):  # RocksDB's diagnostic log
        return None
    member.uid = member.gid = 0
    member.uname = member.gname = ""
    return member


def write_fixture(engine, path):
    with unstarted_cluster(engine) as cluster:
        cluster.start()
        write_redis_data(cluster.nodes)
        for node in cluster.nodes:
            client = connect(node)
            client.execute_command("DPUT", "siblings", "", node.name)
            wait_until(lambda: "reader" in client.acl_users(), 30, "every node knows the user")
        rows = client.execute_command("RING", "BACKUP", BACKUP)
        if not all("complete" in row for row in rows) or any(cluster.stop()):
            raise RuntimeError(f"the backup or the shutdown failed: {rows}")
        with tarfile.open(path, "w:xz", preset=9) as archive:
            for node in cluster.nodes:
                archive.add(node.data, node.name, filter=without_host_details)
    print(f"{path.name}: {path.stat().st_size:,} bytes")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    for engine_name in ENGINES:
        write_fixture(engine_name, FIXTURES / f"{sys.argv[1]}-{engine_name}.tar.xz")
