"""Executes the shell commands that are printed in docs/runbooks.md and other guides."""

import os
import pathlib
import re
import subprocess

from harness.cluster import ROOT, server_program

STEP_TIMEOUT_S = 120


def sections(page="runbooks.md", language="sh"):
    """Maps each heading of the page to the code blocks between it and the next heading."""
    parts = re.split(r"^##+ (.*)\n", (ROOT / "docs" / page).read_text(), flags=re.M)
    return {title: re.findall(rf"^```{language}\n(.*?)^```", text, re.M | re.S)
            for title, text in zip(parts[1::2], parts[2::2])}


def run_block(block, folder=None, prefix=()):
    """Runs shell commands, all of which must succeed, and returns their output."""
    done = subprocess.run([*prefix, "bash", "-euc", block], cwd=folder, text=True, timeout=STEP_TIMEOUT_S,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    assert done.returncode == 0, f"{block}ended with {done.returncode}:\n{done.stdout}"
    return done.stdout


def configuration_of(node):
    """Writes the node's command-line flags to a configuration file, and returns its path."""
    path = node.folder / "kindred.conf"
    flags = node.command[node.command.index(node.program) + 1:]
    path.write_text("".join(f"\n{word[2:]}" if word.startswith("--") else f' "{word}"' for word in flags))
    return path


class Runbook:
    """The blocks under one heading, in order. As a context manager, it fails if any was not executed."""

    def __init__(self, title, **variables):
        self._blocks = sections()[title]
        programs = pathlib.Path(server_program()).resolve().parent
        self._variables = {"PATH": f"{programs}:{os.environ['PATH']}", **variables}

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        assert failure or not self._blocks, f"these steps were not executed: {self._blocks}"

    def _prefix(self, variables):
        settings = [f"{name}={value}" for name, value in {**self._variables, **variables}.items()]
        return ["env", *settings]

    def run(self, *each):
        """Runs the next block once, or once for each dictionary of variables. Returns the output."""
        block = self._blocks.pop(0)
        return "".join(run_block(block, prefix=self._prefix(variables)) for variables in each or [{}])

    def start(self, nodes, variables_of=lambda node: {}):
        """Runs the next block, a single command that ends in `&`, as the process of each node.

        The variable CONF names the node's configuration file.
        """
        block = "exec " + self._blocks.pop(0).rstrip().removesuffix("&")
        for node in nodes:
            usual = node.command
            node.command = [*self._prefix({"CONF": configuration_of(node), **variables_of(node)}), "bash", "-euc", block]
            node.start()
            node.command = usual
