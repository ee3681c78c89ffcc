"""Checks that modules, the subfolders of the four layers, have no dependency cycles."""

import arrows
from tree import CPP


def room_of(path):
    """Returns a file's module, such as `replication/ring`, or None if it has none."""
    parts = path.split("/")
    return "/".join(parts[:2]) if len(parts) > 2 and parts[0] in arrows.PRODUCT else None


def neighbours(tree):
    """Returns {module: {included module: [locations of the includes]}}."""
    graph = {}
    for path in tree.named(*CPP):
        room = room_of(path)
        for number, line in enumerate(tree.text(path).splitlines(), 1):
            found = arrows.INCLUDE.match(line)
            other = room_of(found.group(2)) if room and found and found.group(1) == '"' else None
            # `include_arrows` checks the dependencies between layers.
            if other and other != room and other.split("/")[0] == room.split("/")[0]:
                graph.setdefault(room, {}).setdefault(other, []).append(f"{path}:{number}")
    return graph


def stands_on(graph, room):
    """Returns the transitive dependencies of the module `room`."""
    reached, left = set(), [room]
    while left:
        for other in graph.get(left.pop(), {}):
            if other not in reached:
                reached.add(other)
                left.append(other)
    return reached


def rooms_have_floors(tree):
    """Rule: module dependencies have no cycles."""
    graph = neighbours(tree)
    below = {room: stands_on(graph, room) for room in graph}
    for room, others in graph.items():
        for other, places in others.items():
            if room in below.get(other, ()):
                yield f"{places[0]}: dependency cycle: {other} already depends on {room}"
