"""Helpers for tests that restore backups."""

import subprocess

import redis
from harness.cluster import ctl_program, redis_cli
from harness.wait import wait_until


def restore_command(node, *arguments):
    return [ctl_program(), "restore", *arguments, "-p", str(node.port), "--work-dir", node.folder]


def restore(node, *arguments, exit_code=0):
    """Runs kindred-ctl restore against the node, and returns what it printed."""
    done = subprocess.run(restore_command(node, *arguments), text=True, capture_output=True, timeout=300)
    assert done.returncode == exit_code, f"exit code {done.returncode}:\n{done.stderr}"
    return done.stderr


def wait_for_transfers(cluster):
    wait_until(lambda: not any(redis_cli(port, "RING", "TRANSFERS") for port in cluster.ports), 60,
               "all partitions have been copied")


def _stream(client, key):
    pending = [(entry["message_id"], entry["consumer"], entry["times_delivered"])
               for group in client.xinfo_groups(key)
               for entry in client.xpending_range(key, group["name"], "-", "+", 10_000)]
    return client.xrange(key), client.xinfo_stream(key)["last-generated-id"], client.xinfo_groups(key), pending


_READERS = {
    b"string": lambda client, key: client.execute_command("DGET", key)[1],
    b"hash": redis.Redis.hgetall,
    b"set": redis.Redis.smembers,
    b"zset": lambda client, key: client.zrange(key, 0, -1, withscores=True),
    b"list": lambda client, key: client.lrange(key, 0, -1),
    b"stream": _stream,
}


def snapshot(node):
    """Returns the keyspaces of all databases, and each key's contents, siblings and expiry time."""
    found = {}
    for database in range(16):
        client = redis.Redis(port=node.port, db=database, socket_timeout=60)
        found[database] = client.execute_command("KEYSPACE", "LIST")
        for key in client.keys():
            found[database, key] = _READERS[client.type(key)](client, key), client.execute_command("PEXPIRETIME", key)
    return found


def differences(expected, node):
    """Lists the keys in which the node's cluster differs from a snapshot."""
    found = snapshot(node)
    return [f"{key}: {found.get(key)!s:.200} instead of {expected.get(key)!s:.200}"
            for key in expected | found if found.get(key) != expected.get(key)]
