"""Checks that modules, the subfolders of the four layers, have no dependency cycles."""

import layers
from tree import CPP


def module_of(path):
    """Returns a file's module, such as `replication/ring`, or None if it has none."""
    parts = path.split("/")
    return "/".join(parts[:2]) if len(parts) > 2 and parts[0] in layers.PRODUCT else None


def include_graph(tree):
    """Returns {module: {included module: [locations of the includes]}}."""
    graph = {}
    for path in tree.named(*CPP):
        module = module_of(path)
        for number, line in enumerate(tree.text(path).splitlines(), 1):
            found = layers.INCLUDE.match(line)
            other = module_of(found.group(2)) if module and found and found.group(1) == '"' else None
            # `includes_follow_layers` checks the dependencies between layers.
            if other and other != module and other.split("/")[0] == module.split("/")[0]:
                graph.setdefault(module, {}).setdefault(other, []).append(f"{path}:{number}")
    return graph


def dependencies_of(graph, module):
    """Returns the transitive dependencies of the module `module`."""
    reached, left = set(), [module]
    while left:
        for other in graph.get(left.pop(), {}):
            if other not in reached:
                reached.add(other)
                left.append(other)
    return reached


def modules_are_acyclic(tree):
    """Rule: module dependencies have no cycles."""
    graph = include_graph(tree)
    below = {module: dependencies_of(graph, module) for module in graph}
    for module, others in graph.items():
        for other, places in others.items():
            if module in below.get(other, ()):
                yield f"{places[0]}: dependency cycle: {other} already depends on {module}"
