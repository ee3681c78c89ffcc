"""Checks the source tree against the structure rules and prints every violation."""

import pathlib
import sys

import cycles
import draw_modules
import guarantees
import layers
import links
import packages
import rules
import unity
from tree import Tree

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1]))

from mutations import instrument  # noqa: E402

RULES = (
    layers.includes_follow_layers, draw_modules.diagram_is_current, cycles.modules_are_acyclic, links.index_is_complete, links.page_links,
    guarantees.guarantees_are_tested, unity.local_functions_are_unique, packages.package_list, rules.clockless_decisions,
    rules.machine_paths, rules.pragma_once, rules.retired_words,
    rules.sleeping_tests, rules.top_level, rules.unfinished, instrument.mutations_apply,
)


def violations(root):
    """[(rule's name, violation)] about the tree at `root`."""
    tree = Tree(root)
    return [(rule.__name__, text) for rule in RULES for text in rule(tree)]


def main():
    root = pathlib.Path(__file__).resolve().parents[2]
    found = violations(root)
    for rule, text in found:
        print(f"{rule}: {text}")
    print(f"{len(RULES)} rules, {len(found)} violations")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
