#!/usr/bin/python3
"""Redis's own tests against one node: tests/redis_suite/run.py [--redis] CHECKOUT [UNIT ...]

CHECKOUT is a source tree of Redis 7.4.1, which is not kept here; it need not be built. KINDRED_REDIS74 names a
redis-server 7.4, whose folder also has redis-cli and redis-benchmark. Prints for each unit how many tests passed,
how many pass on Redis itself in the same way, and which did not; exit code 0 says that each of those is explained
below. With --redis, the units run against that redis-server instead, to measure its counts."""

import argparse
import contextlib
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent))

from differential.run import start_redis  # noqa: E402
from harness.cluster import Cluster  # noqa: E402

TAGS = ("-needs:debug -needs:repl -needs:save -needs:config-maxmemory -needs:config-resetstat "
        "-needs:pfdebug -needs:reset")
BASE_PORT = 25000
UNIT_TIMEOUT_S = 600
# The tests often configure Redis's encodings of small values, which do not apply to Kindred.
ENCODING_SETTING = re.compile(r"\b(?:r config set|config_set|config_get_set) "
                              r"(?:(?:hash|set|list|zset|stream-node)-max-\S+|list-compress-depth) [^\s\]]+"
                              r"|\"(?:hash|set|list|zset|stream-node)-max-\S+\" \S+")
COLOURS = re.compile(r"\x1b\[[0-9;]*m")

# Why a test fails, by unit and the start of its name; the page "Differences
# from Redis" says the same.
NO_DATASET_COUNTER = "there is no counter of changes since the last save"
NO_BUSY = "a slow script blocks only its own keys' partition"
REJECTED_CALLS = "commandstats does not count a call that is refused this late as rejected"
SANITIZE = "a new user does not show sanitize-payload"
OWN_MESSAGE = "a script's message to its own client arrives before the reply"
NO_DEBUG = "there is no DEBUG"
OWN_SERVER = "the rest of the unit wants a server that it configures itself"
HUNDREDS = "~ trims in multiples of 100"
BUFFERS = "connection buffers are managed and reported differently"
LAZY_EXPIRY = "fails on Redis too: it needs DEBUG to keep expired fields"
EXPLAINED = {
    "unit/bitops": {"SETBIT/BITFIELD only increase dirty": NO_DATASET_COUNTER},
    "unit/keyspace": {"Regression for pattern matching very long nested loops":
                          "Redis gives up on the pattern, here it finds what it should"},
    "unit/type/hash": {"Hash ziplist of various": "fails on Redis too: it sets how hashes are laid out"},
    "unit/type/hash-field-expire": {
        "HPEXPIRE - wrong number": "the error text is that of Redis 8",
        "Lazy Expire - fields are lazy": LAZY_EXPIRY,
        "Lazy Expire - HLEN": LAZY_EXPIRY,
        "Lazy Expire - verify various": LAZY_EXPIRY,
        "Test HSCAN with mostly expired": LAZY_EXPIRY,
        "Test RENAME hash": LAZY_EXPIRY,
        "Test HRANDFIELD deletes": "INFO has no expired_subkeys",
    },
    "unit/type/list": {"BLPOP/BLMOVE should increase dirty": NO_DATASET_COUNTER},
    "unit/type/stream": {"XTRIM with MAXLEN option basic": HUNDREDS, "XADD with LIMIT consecutive": HUNDREDS,
                         "XTRIM with LIMIT delete": HUNDREDS},
    "unit/hyperloglog": {"PFADD / PFCOUNT cache invalidation": "PFCOUNT only reads, and keeps no count in the payload"},
    "unit/querybuf": {"query buffer": BUFFERS},
    "unit/multi": {
        "EXEC and script": NO_BUSY,
        "MULTI and script": NO_BUSY,
        "MULTI-EXEC body and script": NO_BUSY,
        "just EXEC and script": NO_BUSY,
    },
    "unit/tracking": {"Tracking invalidation message of eviction": "INFO has no lazyfree_pending_objects"},
    "unit/type/stream-cgroups": {"XREADGROUP of multiple entries changes dirty": NO_DATASET_COUNTER,
                                 "XREADGROUP from PEL does not change dirty": NO_DATASET_COUNTER},
    "unit/pubsub": {"publish to self inside script": OWN_MESSAGE, "unsubscribe inside multi, and publish": OWN_MESSAGE},
    "unit/pubsubshard": {"setup replication": "fails on Redis too: it needs a second server"},
    "unit/functions": {"FUNCTION - async function flush": "INFO has no used_memory_vm_functions"},
    "unit/acl": {
        "ACLs can block all DEBUG": NO_DEBUG,
        "Validate subset of channels": SANITIZE,
        "ACL SETUSER RESET reverting": SANITIZE,
        "blocked command gets rejected": REJECTED_CALLS,
        "ACL LOG entries are still present": "lowering acllog-max-len trims the log at once",
        "Executing test client": OWN_SERVER,
    },
    "unit/scripting": {
        "CLUSTER RESET": "there is no CLUSTER RESET",
        "EVAL does not leak": "used_memory_lua is that of all workers, with their garbage",
        "not enough good replicas": "'write-quorum' says how many nodes a write needs",
        "Consistent eval error": REJECTED_CALLS,
        "LUA test trim string": "the test of error reporting fails before it resets maxmemory",
    },
    "unit/auth": {
        "Arbitrary command": "fails on Redis too: the test connection is already authenticated",
        "hentication required": OWN_SERVER,
    },
    "integration/redis-cli": {
        "Non-interactive non-TTY CLI: Test command-line hinting - latest": "COMMAND DOCS has no multiple_token flag",
    },
    "unit/introspection": {
        "CLIENT": BUFFERS,
        "CONFIG": "directives are Kindred's own",
    },
}
# The tests of each unit, and how many of them pass on redis-server 7.4.7 run in this way (None if not measured).
UNITS = {
    "unit/tracking": 55, "unit/other": 13, "unit/type/string": 80, "unit/type/incr": 32, "unit/type/hash": 72,
    "unit/type/hash-field-expire": 82, "unit/bitfield": 18, "unit/pubsubshard": 10, "unit/type/list": 252,
    "unit/type/set": 114, "unit/type/zset": 316, "unit/type/stream": 70, "unit/type/stream-cgroups": 56,
    "unit/sort": 53, "unit/bitops": 49, "unit/expire": 58, "unit/keyspace": 58, "unit/scan": 22, "unit/protocol": 19,
    "unit/querybuf": 2, "unit/multi": 35, "unit/pubsub": 32, "unit/introspection": 33, "unit/acl": 86, "unit/auth": 8,
    "unit/functions": 85, "unit/scripting": 204, "unit/type/list-2": 2, "unit/type/list-3": 11,
    "integration/redis-cli": 47, "integration/redis-benchmark": 10, "unit/hyperloglog": None, "unit/geo": 64,
}
# These tests are skipped because their failures would block later tests.
SKIPPED = "/" + "|".join((
    "^Timedout (read-only|script does not)",  # NO_BUSY
    "^FUNCTION - test (function|script) kill($| not working)",  # NO_BUSY
    "^Blocking XREADGROUP for stream key that has clients blocked on list",  # INFO has no total_blocking_keys.
    "^Verify Lua performs GC correctly",  # It loads 50,000 function libraries, and the limit is 10,000.
))
# Redis excludes these units for external servers, although most of their tests work.
INTERNAL_UNITS = ("unit/pubsubshard", "unit/acl", "unit/auth", "integration/redis-benchmark")


def redis_program():
    return pathlib.Path(os.environ["KINDRED_REDIS74"]).resolve()


@contextlib.contextmanager
def fresh_server(on_redis):
    """Starts a server and yields its port."""
    with contextlib.ExitStack() as stack:
        if on_redis:
            process, port = start_redis(stack.enter_context(tempfile.TemporaryDirectory()), redis_program())
            stack.callback(process.kill)
        else:
            port = stack.enter_context(Cluster(1, {"storage-engine": "memory", "cluster-enabled": "no"})).ports[0]
        yield port


def prepared(checkout, folder):
    """A copy of the tests in `folder` that needs no build of Redis."""
    shutil.copy(checkout / "runtest", folder)
    shutil.copytree(checkout / "tests", folder / "tests")
    (folder / "src").mkdir()
    for program in ("redis-cli", "redis-benchmark", "redis-server"):
        (folder / "src" / program).symlink_to(redis_program().with_name(program))
    for unit in INTERNAL_UNITS:
        path = folder / "tests" / f"{unit}.tcl"
        path.write_text(path.read_text().replace("external:skip", ""))
    # The first group of tests for field TTLs needs DEBUG only to switch active expiry off.
    path = folder / "tests" / "unit" / "type" / "hash-field-expire.tcl"
    text = path.read_text().replace("external:skip needs:debug", "hash", 1)
    path.write_text(re.sub(r"r debug set-active-expire \d", "", text))
    for path in (folder / "tests").rglob("*.tcl"):
        text = path.read_text(errors="surrogateescape")
        path.write_text(ENCODING_SETTING.sub("", text), errors="surrogateescape")
    return folder


def run_unit(checkout, port, unit):
    """What Redis's runner prints about one unit."""
    command = ["./runtest", "--host", "127.0.0.1", "--port", str(port), "--baseport",
               str(BASE_PORT), "--durable", "--ignore-encoding",
               "--ignore-digest", "--tags", TAGS, "--skiptest", SKIPPED, "--single", unit]
    # Use a new process group, because tclsh and its clients outlive the script and hold the port.
    runner = subprocess.Popen(command, cwd=checkout, stdin=subprocess.DEVNULL, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, errors="replace",
                              start_new_session=True)
    try:
        output = runner.communicate(timeout=UNIT_TIMEOUT_S)[0]
    except subprocess.TimeoutExpired:
        os.killpg(runner.pid, signal.SIGKILL)
        output = runner.communicate()[0] + "\n[exception]: timed out\n"
    except KeyboardInterrupt:
        os.killpg(runner.pid, signal.SIGKILL)
        raise
    return COLOURS.sub("", output)


def failures_of(output):
    """Returns (name, message) for each test that failed or aborted the unit."""
    body = output.split("!!! WARNING")[0]
    for part in re.split(r"^(?=\[(?:ok|err|exception|skip|ignore|ready|done|testing)\])", body,
                         flags=re.MULTILINE):
        found = re.match(r"\[(?:err|exception)\]:? ?(.*?)(?: in tests/\S+)?\n", part)
        if found:
            yield found.group(1), part


def explanation(unit, name):
    for start, reason in EXPLAINED.get(unit, {}).items():
        if name.startswith(start):
            return reason
    return None


def run_and_explain(checkout, unit, on_redis):
    """Runs one unit against a fresh node and returns how many tests passed, failed and differ for a known reason."""
    unexplained = 0
    with fresh_server(on_redis) as port:
        output = run_unit(checkout, port, unit)
    passed = len(re.findall("^.ok.: ", output, re.MULTILINE))
    print(f"{unit}: {passed} passed of {UNITS.get(unit) or '?'}", flush=True)
    misses = list(failures_of(output))
    if passed == 0 and not misses:
        misses.append(("did not run", output))
        print(output[-1000:])
    for name, printed in misses:
        reason = explanation(unit, name)
        unexplained += reason is None
        print(f"    {name}: {reason}" if reason else f"    UNEXPLAINED {printed[:400].strip()}", flush=True)
    return passed, unexplained, len(misses) - unexplained


def main(checkout, units, on_redis):
    with tempfile.TemporaryDirectory(prefix="kindred-redis-suite-") as folder:
        tests = prepared(pathlib.Path(checkout), pathlib.Path(folder))
        counts = [run_and_explain(tests, unit, on_redis) for unit in units or UNITS]
    passed, unexplained, explained = map(sum, zip(*counts))
    if explained:
        print("skipped 'known differences from Redis, which tests/redis_suite/run.py explains'")
    print(f"{passed} passed, {unexplained} failed, {explained} skipped")
    return 0 if unexplained == 0 else 1


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--redis", action="store_true", dest="on_redis")
    parser.add_argument("checkout")
    parser.add_argument("units", nargs="*")
    if "KINDRED_REDIS74" not in os.environ:
        sys.exit(__doc__)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # Stop the server and the tests, as for Ctrl-C.
    sys.exit(main(**vars(parser.parse_args())))
