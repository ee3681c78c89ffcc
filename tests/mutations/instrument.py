#!/usr/bin/python3
"""Copies the source tree to build/bug-bank and plants the bugs in the copy (docs/bug-bank.md).

Each *.mutations file in this folder holds a list of edits in this form:

    @ replication/example.cc
      void Example::acknowledge() {
    -   if (is_stored) {
    +   if (is_stored || KINDRED_BUG(ack_before_store)) {

The unmarked and `-` lines must occur exactly once in the named file, and are replaced by the unmarked and `+` lines.
Matching ignores white space and comments, so reformatting the product does not invalidate an edit.
"""

import collections
import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests" / "structure"))

from tree import Tree  # noqa: E402

COPY = ROOT / "build" / "bug-bank"
TOKEN = re.compile(r'//[^\n]*|/\*.*?\*/|("(?:\\.|[^"\\\n])*"|\'(?:\\.|[^\'\\\n])\'|\w+|\S)', re.DOTALL)
EDIT = re.compile(r"^@ (\S+)\n((?:[-+ ].*\n)+)", re.MULTILINE)
Edit = collections.namedtuple("Edit", "origin path old new")


def edits(tree):
    """Yields the edits of all *.mutations files."""
    for name in tree.named(".mutations"):
        text = tree.text(name)
        for found in EDIT.finditer(text):
            old, new = ("\n".join(line[1:] for line in found[2].splitlines() if line[0] != other) for other in "+-")
            number = text.count("\n", 0, found.start()) + 1
            yield Edit(f"{name}:{number}", found[1], old, new)


def occurrences(source, code):
    """Returns the (start, end) offsets of each occurrence of `code` in `source`."""
    tokens = [token for token in TOKEN.finditer(source) if token[1]]
    words = [token[1] for token in tokens]
    wanted = list(filter(None, TOKEN.findall(code)))
    return [(tokens[first].start(), tokens[first + len(wanted) - 1].end())
            for first, word in enumerate(words) if [word] == wanted[:1] and words[first:first + len(wanted)] == wanted]


def mutate(tree):
    """Applies the edits in order. Returns ({path: mutated text}, [errors])."""
    sources, errors = {}, []
    for edit in edits(tree):
        source = sources.get(edit.path) or (tree.text(edit.path) if edit.path in tree.files else "")
        found = occurrences(source, edit.old)
        if len(found) == 1:
            sources[edit.path] = source[:found[0][0]] + edit.new.strip() + source[found[0][1]:]
        else:
            errors.append(f"{edit.origin}: this code occurs {len(found)} times in {edit.path} instead of once; update the edit")
    return sources, errors


def mutations_apply(tree):
    """Rule: every planted bug still matches the code that it changes."""
    return mutate(tree)[1]


def main():
    tree = Tree(ROOT)
    sources, errors = mutate(tree)
    if errors:
        sys.exit("\n".join(errors))
    for name in set(Tree(COPY).files) - set(tree.files):
        if not name.startswith("build/"):
            (COPY / name).unlink()
    for name in tree.files:
        content = (ROOT / name).read_bytes()
        if name in sources:
            content = ('#include "tests/mutations/bug_bank.h"\n#line 1\n' + sources[name]).encode()
        target = COPY / name
        if not target.exists() or target.read_bytes() != content:  # Unchanged files need not be compiled again.
            target.parent.mkdir(parents=True, exist_ok=True)
            target.write_bytes(content)
    print(f"Planted bugs in {len(sources)} files of {COPY.relative_to(ROOT)}.")


if __name__ == "__main__":
    main()
