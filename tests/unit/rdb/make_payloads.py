#!/usr/bin/env python3
"""Writes payloads.txt: redis-server's DUMP payloads for values in every encoding.

    make_payloads.py redis-server /other/redis-server ... > payloads.txt

A line: the server's version, the key, its type, its items, '=', the payload in hexadecimal. An item is
text, or text*N for a text that comes N times. Items of hashes and sorted sets are names and values. All
streams are the same, and the test knows it.
"""

import pathlib
import subprocess
import sys
import tempfile

import redis

sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[2])]

from harness.wait import wait_until  # noqa: E402

LONG = ("a*63", "b*64", "c*120", "d*4094", "e*4096", "f*17000")
NUMBERS = ("0", "12", "13", "127", "128", "-1", "-4096", "4095", "-4097", "32767", "-32768", "32768", "8388607",
           "-8388608", "8388608", "2147483647", "-2147483648", "2147483648", "9223372036854775807",
           "-9223372036854775808")
TEXTS = ("x", "-0", "007", "1.5", "")


def plain(item):
    text, _, times = item.partition("*")
    return text * int(times or 1)


def config(client, names, value):
    """Sets the first of the names that the server knows."""
    for name in names:
        try:
            return client.config_set(name, value)
        except redis.ResponseError:
            continue
    raise SystemExit(f"none of {names} is known")


def packed(client, is_packed):
    entries = 512 if is_packed else 0
    for kind in ("hash", "zset", "set"):
        known = [f"{kind}-max-listpack-entries", f"{kind}-max-ziplist-entries"]
        if kind == "set" and not client.config_get("set-max-listpack-entries"):
            continue
        config(client, known, entries)
        config(client, [name.replace("entries", "value") for name in known], 100_000)
    config(client, ["set-max-intset-entries"], entries)


def fill(client):
    """[(key, type, items)]"""
    made = []

    def add(key, kind, items):
        values = [plain(item) for item in items]
        pairs = list(zip(values[::2], values[1::2]))
        if kind == "string":
            client.set(key, values[0])
        elif kind == "list":
            client.rpush(key, *values)
        elif kind == "set":
            client.sadd(key, *values)
        elif kind == "hash":
            for name, value in pairs:
                client.hset(key, name, value)
        else:
            for name, score in pairs:
                client.zadd(key, {name: score})
        made.append((key, kind, list(items)))

    everything = LONG + NUMBERS + TEXTS
    values = [part for number, item in enumerate(everything) for part in (f"f{number}", item)]
    scores = ["m1", "1", "m2", "-1.5", "m3", "3.0000000000000004", "m4", "1e+100", "m5", "inf", "m6", "-inf",
              "m7", "100000"]
    for number, item in enumerate(("12", "-129", "70000", "5000000000", "text", "g*1000", "")):
        add(f"string{number}", "string", [item])
    packed(client, True)
    add("hash", "hash", values)
    add("zset", "zset", scores)
    add("set", "set", [item for item in everything if item])
    for width, numbers in (("16", ["1", "-2", "300"]), ("32", ["1", "-70000"]), ("64", ["1", "5000000000"])):
        add(f"numbers{width}", "set", numbers)
    packed(client, False)
    add("hash-table", "hash", values)
    add("zset-table", "zset", scores)
    add("set-table", "set", ["a", "b", "12"])
    add("list", "list", everything)
    config(client, ["list-max-listpack-size", "list-max-ziplist-size"], 3)
    add("list-nodes", "list", [str(number) for number in range(10)] + ["h*9000"])
    return made


def fill_streams(client):
    """Creates streams with uniform and mixed fields, deleted entries, groups and pending entries."""
    config(client, ["stream-node-max-entries"], 4)
    for number in range(1, 11):
        fields = {"temperature": number, "place": "x" * number} if number != 6 else {"other": "-7"}
        client.xadd("stream", fields, f"{number * 1000}-{number % 3}")
    client.xdel("stream", "3000-0")
    client.xgroup_create("stream", "readers", "0")
    client.xgroup_create("stream", "idle", "5000-2")
    client.xreadgroup("readers", "ann", {"stream": ">"}, count=3)
    client.xreadgroup("readers", "bob", {"stream": ">"}, count=2)
    client.xack("stream", "readers", "1000-1")
    client.xadd("emptied", {"a": "b"}, "7-7")
    client.xdel("emptied", "7-7")
    return [("stream", "stream", []), ("emptied", "stream", [])]


def fill_released(client):
    """Creates a stream with a pending entry that has no consumer, if the server has XNACK."""
    if tuple(map(int, client.info("server")["redis_version"].split("."))) < (8, 8):
        return []
    client.xadd("released", {"a": "b"}, "1-0")
    client.xgroup_create("released", "g", "0")
    client.xreadgroup("g", "c", {"released": ">"})
    client.execute_command("XNACK", "released", "g", "FAIL", "IDS", 1, "1-0")
    return [("released", "stream", [])]


def run(program):
    with tempfile.TemporaryDirectory() as folder:
        server = subprocess.Popen([program, "--port", "0", "--unixsocket", f"{folder}/s", "--save", "", "--dir", folder],
                                  stdout=subprocess.DEVNULL)
        try:
            wait_until(lambda: pathlib.Path(folder, "s").exists(), 10, f"{program} to listen")
            client = redis.Redis(unix_socket_path=f"{folder}/s")
            version = client.info("server")["redis_version"]
            for key, kind, items in fill(client) + fill_streams(client) + fill_released(client):
                print(version, key, kind, *(item or '""' for item in items), "=", client.dump(key).hex())
        finally:
            server.terminate()
            server.wait()


if __name__ == "__main__":
    for argument in sys.argv[1:]:
        run(argument)
