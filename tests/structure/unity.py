"""Checks for name clashes in unity builds, where the sources of a library see each other's functions."""

import collections
import re

from cycles import module_of

OWN = re.compile(r"^namespace \{$(.*?)^\}  // namespace$", re.MULTILINE | re.DOTALL)
# As clang-format lays it out: a function outside classes begins its line.
FUNCTION = re.compile(r"^(?:\[\[.*?\]\] )?(?!using|namespace|template)[A-Za-z][^\n=;({]*?[ &*](\w+)\(", re.MULTILINE)


def parts(tree):
    """Returns the sources of each layer, which contains every library that they can be part of."""
    found = collections.defaultdict(list)
    for name in tree.named(".cc"):
        if module_of(name) and not name.endswith("/main.cc"):
            found[name.split("/")[0]].append(name)
    return found


def functions(text, within):
    """{(the file's namespace, function)}"""
    space = re.search(r"^namespace ([\w:]+)", text, re.MULTILINE)
    return {(space and space[1], function) for function in FUNCTION.findall(within)}


def local_functions_are_unique(tree):
    """Rule: file-local function names are unique within a unity build. Duplicates would become
    overloads, and a call could silently select the wrong one.
    """
    public = {function: name for name in tree.named(".h") if not name.startswith(("tests/", "bench/"))
              for function in functions(tree.text(name), tree.text(name))}
    for sources in parts(tree).values():
        seen = dict(public)
        for name in sources:
            text = tree.text(name)
            for function in sorted(functions(text, "".join(OWN.findall(text)))):
                other = seen.setdefault(function, name)
                if other not in (name, name.replace(".cc", ".h")):
                    yield f"{name}: {function[1]}() is also defined in {other}; rename one of them"
