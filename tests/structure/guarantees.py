"""The tests that docs/guarantees.md names."""

import ast
import re

PAGE = "docs/guarantees.md"
TEST_NAME = re.compile(r"`(\w+\.test_\w+)`")


def defined_tests(source):
    """Returns 'Class.method' for every method, including those inherited within the file."""
    methods = {}
    for node in ast.parse(source).body:
        if isinstance(node, ast.ClassDef):
            own = {member.name for member in node.body if isinstance(member, ast.FunctionDef)}
            methods[node.name] = own.union(*(methods.get(ast.unparse(base), ()) for base in node.bases))
    return {f"{name}.{method}" for name in methods for method in methods[name]}


def guarantees_are_tested(tree):
    """Rule: every cell of the table names an end-to-end test, and every named test exists."""
    if PAGE not in tree.files:
        return
    text = tree.text(PAGE)
    tests = set().union(*(defined_tests(tree.text(name)) for name in tree.named("_test.py") if name.startswith("tests/e2e/")))
    for name in sorted(set(TEST_NAME.findall(text)) - tests):
        yield f"{PAGE}: there is no test {name}"
    for row in re.findall(r"^\|(.*)\|$", text, re.MULTILINE)[2:]:
        for cell in row.split("|")[1:]:
            if not TEST_NAME.search(cell):
                yield f"{PAGE}: this cell names no test: {cell.strip()}"
