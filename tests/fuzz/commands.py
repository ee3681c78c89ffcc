"""Draws commands from the server's own command table, with boundary values, and sends them to three nodes.

A new command is covered without a change here. It reaches more code if PLAUSIBLE knows its placeholders.
"""

import collections
import hashlib
import re

from fuzz.campaign import REPLY_TIMEOUT_S, Campaign, Client
from harness.clients import connect
from harness.cluster import SECRET
from harness.wait import wait_until

# These commands stop the service on purpose, and only an administrator may run them.
EXCLUDED = {"shutdown", "client|pause", *(f"ring|{name}" for name in ("drain", "leave", "recover", "remove", "replace", "replicas"))}
# These wait for other nodes, although the table does not call them blocking.
WAITING = {"wait", "waitaof"}
ENDING_TRANSACTIONS = {"discard", "exec", "reset"}  # The commands after these could block.
BLOCKED_S = 0.05
CASES_BETWEEN_REFILLS = 100

INTEGERS = sorted({sign * (2 ** power + step) for sign in (1, -1) for step in (-1, 0, 1)
                   for power in (0, 7, 8, 16, 24, 29, 31, 32, 46, 48, 52, 53, 62, 63, 64)}
                  | {2 ** 63 // 1000, 2 ** 63 // 1000 - 2 * 10 ** 9, 2 ** 63 - 2 * 10 ** 12, -(2 ** 63 // 1000)})
LIMITS = [2 ** 63 - 1, -2 ** 63, -2 ** 63 + 1, 2 ** 64 - 1, 0, -1]
FLOATS = ["inf", "-inf", "nan", "-0", "1e308", "-1e308", "5e-324", "1e4932", "1e-9", "9.3e18", "180", "-180", "85.05112878",
          "-85.05112878", "(inf", "(0", "0x10", "1." + "0" * 6000]
IDS = [f"{first}-{second}" for first in (0, 2 ** 63, 2 ** 64 - 1) for second in (0, 2 ** 64 - 1, "*")] + [
    "(0-0", f"({2 ** 64 - 1}-{2 ** 64 - 1}", "$", ">", "+", "-"]
TEXTS = ["", " ", "*", "[", "(", "\\", "{}", "a\r\nb", b"\0", b"\xff\xfe", "%s%n", "x" * 300, "x" * 70_000, "*a" * 2000 + "b",
         "[" + "a-z" * 1000, "#" + str(2 ** 62), "*->a"]

SCRIPT = "return redis.pcall(unpack(ARGV))"
SCRIPT_OF_SEVERAL = """local at, replies = 1, {}
while ARGV[at] do
  replies[#replies + 1] = redis.pcall(unpack(ARGV, at + 1, at + ARGV[at]))
  at = at + ARGV[at] + 1
end
return replies"""
LIBRARY = "#!lua name=a\nredis.register_function('a', function(keys, args) return redis.pcall(unpack(args)) end)"
NAMES = ["a", "b", "1", "m7", "m150"]
# The first pattern that matches a placeholder's name gives its ordinary values.
PLAUSIBLE = [
    (r"script", [SCRIPT, "return 1"]),
    (r"sha1", [hashlib.sha1(SCRIPT.encode()).hexdigest()]),
    (r"function-code", [LIBRARY]),
    (r"(last-|max-deleted-)?id", ["*", "*", "0", "1-1", "5", "7-0", "300-0", "$", ">", ">"]),
    (r"encoding", ["i1", "u1", "i8", "u8", "u63", "i64"]),
    (r"bit|numlocal|numreplicas|db|destination-db|index[12]", [0, 0, 1]),
    (r"pattern|.*-pattern", ["*", "a*", "m?", "#", "hash:*", "hash:small->a", "nosort"]),
    (r"type", ["string", "hash", "zset"]),
    (r"protover", [2, 3]),
    (r"rule", ["on", "+@all", "-get", "~a*", "%R~*", "&*", ">a", "(+get ~*)", "reset"]),
    (r"node", ["node-1", "node-2"]),
    (r"unix-time-seconds", [1, 2 ** 31, 2 ** 32]),
    (r"unix-time-milliseconds", [1, 2 ** 41, 2 ** 42]),
    (r"seconds|milliseconds|ms|ttl|timeout|min-idle-time", [0, 1, 50, 100_000]),
    (r"longitude|latitude|radius|width|height|score|weight|float-increment", [0, 1, 1.5, 13, 38, 80]),
    (r"field|member.?|element|pivot|group|consumer|.*channel|.*name|function|prefix|password", NAMES),
    (r"value|message", ["v", "10", "1.5", "v" * 3000]),
]
COUNTS = ("numkeys", "numfields", "numids")
SMALL_NUMBERS = [0, 1, 1, 2, 3, 10, 100, -1, -1, -3]
# The ordinary range limits, where they are not numbers.
RANGES = {"stream": ["-", "+", "0", "5-0", "(7-0"], "lex": ["-", "+", "[a", "(m7"], "sorted-set": ["-inf", "+inf", "(1", "[a"]}
TYPE_OF_GROUP = {"string": "string", "bitmap": "string", "hash": "hash", "list": "list", "set": "set", "sorted-set": "zset",
                 "geo": "geo", "stream": "stream", "hyperloglog": "hll"}
TYPES = sorted(set(TYPE_OF_GROUP.values()))
# Large collections are stored in pages. The keys with a hash tag share a partition.
SIZES = {"small": 3, "large": 400, "{t}small": 3, "{t}large": 400, "missing": 0}

Command = collections.namedtuple("Command", "name group arguments blocks")


def as_map(reply):
    return dict(zip(reply[::2], reply[1::2]))


def read_table(connection):
    """Returns every command and subcommand that is not excluded."""
    def ask(*words):
        connection.send_command(*words)
        return connection.read_response()

    def walk(docs):
        for name, doc in as_map(docs).items():
            doc = as_map(doc)
            if "subcommands" in doc:
                yield from walk(doc["subcommands"])
            elif name not in EXCLUDED:
                blocks = name in WAITING or "blocking" in ask("COMMAND", "INFO", name)[0][2]
                yield Command(name, doc["group"], doc.get("arguments", []), blocks)

    return list(walk(ask("COMMAND", "DOCS")))


def refill(kind, size_name):
    """Returns the commands that create one key afresh."""
    key, size = f"{kind}:{size_name}", SIZES[size_name]
    names = (NAMES[:3] + [f"m{number}" for number in range(size)])[:size]
    numbered = [word for number, name in enumerate(names) for word in (number, name)]
    return [["DEL", key], *({
        "string": [["SET", key, "10" if size < 10 else "ab" * 30_000]],
        "hash": [["HSET", key, *reversed(numbered)], ["HEXPIRE", key, 1000, "FIELDS", 1, "b"]],
        "list": [["RPUSH", key, *names]],
        "set": [["SADD", key, *names]],
        "zset": [["ZADD", key, *numbered]],
        "geo": [["GEOADD", key, *(word for number, name in enumerate(names) for word in (number / 10, number / 20, name))]],
        "hll": [["PFADD", key, *names]],
        "stream": [["EVAL", "for i = 1, ARGV[1] do redis.call('XADD', KEYS[1], i .. '-0', 'a', i) end", 1, key, size],
                   ["XGROUP", "CREATE", key, "a", 0], ["XGROUP", "CREATE", key, "b", "$"],
                   ["XREADGROUP", "GROUP", "a", "a", "COUNT", size // 2 + 1, "STREAMS", key, ">"]],
    }[kind] if size else [])]


class Draw:
    """Draws the arguments of one command from its syntax. If `key` is given, the command uses no other."""

    def __init__(self, command, random, samples, key=None):
        self._command, self._random, self._samples, self._key = command, random, samples, key
        self._count_at = None  # The position of a numkeys that awaits its count.
        self._key_count = 1
        self._slots = []  # The positions of the placeholders.
        self.words = command.name.split("|")
        for argument in command.arguments:
            self._add(as_map(argument))
        # Most requests get one extreme value at most, because the first invalid one hides the others.
        for at in random.sample(self._slots, min(len(self._slots), random.choice([0, 1, 1, 1, 2, 3]))):
            self.words[at] = self._extreme(self.words[at])
        if random.random() < 0.03 and len(self.words) > 2:
            del self.words[random.randrange(2, len(self.words))]

    def _add(self, argument):
        flags = argument.get("flags", [])
        if "optional" in flags and self._random.random() < 0.55:
            return
        count = self._random.choice([1, 1, 2, 2, 3, 40]) if "multiple" in flags else 1
        if "multiple" in flags and self._count_at is not None:
            self.words[self._count_at], self._count_at = count, None
        if argument["type"] == "key":
            self._key_count = count
        elif "multiple" in flags and (argument["name"] == "weight" or self._command.name.startswith("xread")):
            count = self._key_count
        for number in range(count):
            if "token" in argument and (number == 0 or "multiple_token" in flags):
                self.words.append(argument["token"])
            if argument["type"] == "oneof":
                self._add(as_map(self._random.choice(argument["arguments"])))
            elif argument["type"] == "block":
                for part in argument["arguments"]:
                    self._add(as_map(part))
            elif argument["type"] != "pure-token":
                if (argument["type"] != "key" and argument["name"] not in COUNTS) or self._random.random() < 0.1:
                    self._slots.append(len(self.words))
                self.words.append(self._ordinary(argument["name"], argument["type"]))

    def _ordinary(self, name, kind):
        choose, group = self._random.choice, self._command.group
        if kind == "key":
            own_type = TYPE_OF_GROUP.get(group) if self._random.random() < 0.9 else None
            return self._key or f"{own_type or choose(TYPES)}:{choose(list(SIZES))}"
        if name in COUNTS:
            self._count_at = len(self.words)
            return 0
        if name in self._samples:
            return choose(self._samples[name])
        if name in ("start", "end", "min", "max") and "lex" in self._command.name:
            return choose(RANGES["lex"])
        if name in ("start", "end", "min", "max") and group in RANGES and self._random.random() < 0.6:
            return choose(RANGES[group])
        if name in ("~", "=", "*", "$"):
            return name
        return choose(next((values for pattern, values in PLAUSIBLE if re.fullmatch(pattern, name)), SMALL_NUMBERS))

    def _extreme(self, ordinary):
        if isinstance(ordinary, (int, float)):
            pools = [LIMITS, LIMITS, INTEGERS, INTEGERS, FLOATS]
        else:
            pools = [LIMITS, INTEGERS, FLOATS, TEXTS, TEXTS, *([IDS] * 4 if self._command.group == "stream" else [])]
        return self._random.choice(self._random.choice(pools))


class Commands(Campaign):
    NODES = 3
    # With few partitions, commands such as KEYS do not take most of the time.
    DIRECTIVES = {"workers": 2, "ring-partitions": 16, "cluster-secret": SECRET, "request-memory-limit": "32mb",
                  "notify-keyspace-events": "KEA"}

    def __init__(self, seed):
        super().__init__(seed)
        self._table, self._weights, self._samples, self._used = [], [], {}, set()

    def prepare(self, nodes):
        texts, client = connect(nodes[0]), connect(nodes[0], decode_responses=False)
        self._table = read_table(texts.connection_pool.get_connection("COMMAND"))
        self._weights = [4 if command.group in (*TYPE_OF_GROUP, "generic") else 1 for command in self._table]
        for command in self._refill_all():
            client.execute_command(*command)
        keys = sorted(client.keys())
        self._samples = {"serialized-value": [client.dump(key) for key in keys] + [client.function_dump()],
                         "context": ["", client.execute_command("DPUT", "string:small", "", "1")]}
        return [(node, self._step) for node in (*nodes, nodes[0])]

    def check_service(self, nodes):
        # FLUSHALL needs a vote of the members, and a script without declared keys needs the locks of what it touches.
        writes = "".join(f"redis.call('SET', '{kind}:{size}', 'v') " for kind in TYPES for size in SIZES)
        for node in nodes:
            client = Client(node, 0)
            for command in (["FLUSHALL"], ["EVAL", writes + "return redis.status_reply('OK')", 0]):
                wait_until(lambda: (client.run([command]) or b"").startswith(b"+OK"), REPLY_TIMEOUT_S,
                           f"{node.name} to execute {command[0]} after the run")
            client.close()

    def summary(self):
        return f"{len(self._used)} of {len(self._table)} commands"

    @staticmethod
    def _refill_all():
        return [["FUNCTION", "LOAD", "REPLACE", LIBRARY], ["SCRIPT", "LOAD", SCRIPT],
                *(command for kind in TYPES for size_name in SIZES for command in refill(kind, size_name))]

    def _step(self, client):
        random = client.random
        if client.cases % CASES_BETWEEN_REFILLS == CASES_BETWEEN_REFILLS - 1:
            client.run(self._refill_all())
            return
        way = random.choice(["alone", "alone", "transaction", "script", "function"])
        commands = random.choices(self._table, self._weights, k=random.choice([1, 4, 8, 24]))
        if way == "transaction":
            commands = [command for command in commands if command.name not in ENDING_TRANSACTIONS]
        commands.sort(key=lambda command: way == "alone" and command.blocks)  # Nothing runs behind a blocked command.
        self._used.update(command.name for command in commands)
        drawn = [Draw(command, random, self._samples).words for command in commands]
        before = [["HELLO", random.choice([2, 3])], *refill(random.choice(TYPES), random.choice(["small", "{t}small"]))]
        if way == "transaction":
            drawn = [["MULTI"], *drawn, ["EXEC"]]
        elif way == "script":
            drawn = [["EVAL", SCRIPT_OF_SEVERAL, 1, "hash:{t}small", *(word for words in drawn for word in (len(words), *words))]]
        elif way == "function":
            drawn = [["FUNCTION", "LOAD", LIBRARY], *(["FCALL", "a", 0, *words] for words in drawn)]
        waits = sum(command.blocks for command in commands) if way == "alone" else 0
        client.run([*before, *drawn[:len(drawn) - waits]])
        for words in drawn[len(drawn) - waits:]:
            # Only a disconnection ends some waits. The probes notice if the silence is a stall instead.
            client.run([before[0], words], BLOCKED_S, on_silence=lambda: False)
