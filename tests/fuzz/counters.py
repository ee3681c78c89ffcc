"""Runs the commands fuzzer on mergeable counters, with clients in two sites, so that their writes are concurrent."""

from fuzz.commands import NAMES, SCRIPT_OF_SEVERAL, SIZES, TYPE_OF_GROUP, Commands, Draw
from harness.clients import merge_counters
from harness.wan import WanCluster

INCREMENTS = {"string": lambda key, name: ["INCR", key],
              "hash": lambda key, name: ["HINCRBY", key, name, 1],
              "zset": lambda key, name: ["ZINCRBY", key, 1, name]}


class Counters(Commands):
    def make_cluster(self, **options):
        return WanCluster({"east": 2, "west": 1}, 10, self.DIRECTIVES, **options)

    def prepare(self, nodes):
        steps = super().prepare(nodes)
        for kind in INCREMENTS:
            merge_counters(nodes, f"{kind}:*")
        return steps

    def _step(self, client):
        random = client.random
        kind = random.choice(list(INCREMENTS))
        key = f"{kind}:{random.choice(list(SIZES))}"
        client.run([INCREMENTS[kind](key, name) for name in random.sample(NAMES, 3)])
        if random.random() < 0.2:
            super()._step(client)
            return
        suitable = [command for command in self._table
                    if not command.blocks and (command.group == "generic" or TYPE_OF_GROUP.get(command.group) == kind)]
        drawn = [Draw(command, random, self._samples, key).words for command in random.choices(suitable, k=4)]
        script = ["EVAL", SCRIPT_OF_SEVERAL, 1, key, *(word for words in drawn for word in (len(words), *words))]
        client.run(random.choice([drawn, [["MULTI"], *drawn, ["EXEC"]], [script]]))
