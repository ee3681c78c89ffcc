"""Draws the module dependency diagram, docs/img/modules.svg. Each module appears above its
dependencies.
"""

import pathlib
from xml.sax.saxutils import escape

import cycles
from tree import Tree

ROOT = pathlib.Path(__file__).resolve().parents[2]
PICTURE = ROOT / "docs" / "img" / "modules.svg"
COLOURS = {"server": "#f6ae2d", "protocol": "#86bbd8", "replication": "#33658a", "plugins": "#9aa5b1"}
DARK = {"replication"}
WIDTH, LEFT, BOX_HEIGHT, GAP, LEVEL_HEIGHT = 640, 70, 26, 8, 40


def levels_of(graph):
    """Returns each module's level, which is one above its highest dependency in the same layer."""
    found = {}

    def level_of(module):
        if module not in found:
            found[module] = 1 + max((level_of(other) for other in graph.get(module, {})), default=0)
        return found[module]

    modules = set(graph) | {other for others in graph.values() for other in others}
    for module in modules:
        level_of(module)
    return found


def rows(placed, folder):
    """Returns the module names of each level, highest level first."""
    of_folder = {module: height for module, height in placed.items() if module.split("/")[0] == folder}
    return [sorted(module.split("/")[1] for module, height in of_folder.items() if height == level)
            for level in range(max(of_folder.values(), default=0), 0, -1)]


def picture(tree):
    """Returns the SVG text, with the four layers stacked in dependency order."""
    placed = levels_of(cycles.include_graph(tree))
    parts, top = [], 10
    for folder in ("server", "protocol", "replication"):
        levels = rows(placed, folder)
        parts.append(f'<text x="10" y="{top + 17}" font-weight="bold">{folder}/</text>')
        for names in levels:
            left = LEFT + 50
            for name in names:
                width = 14 + 8.3 * len(name)
                ink = "white" if folder in DARK else "black"
                parts.append(f'<rect x="{left:.0f}" y="{top}" width="{width:.0f}" height="{BOX_HEIGHT}" rx="4" '
                             f'fill="{COLOURS[folder]}"/><text x="{left + 6:.0f}" y="{top + 17}" fill="{ink}">'
                             f'{escape(name)}</text>')
                left += width + GAP
            top += LEVEL_HEIGHT - 6
        top += 14
    return (f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{top}" '
            f'font-family="sans-serif" font-size="13">\n' + "\n".join(parts) + "\n</svg>\n")


def diagram_is_current(tree):
    """Rule: the module diagram is up to date."""
    name = str(PICTURE.relative_to(ROOT))
    if name in tree.files and tree.text(name) != picture(tree):
        yield f"{name}: the diagram is out of date; run tests/structure/draw_modules.py"


if __name__ == "__main__":
    PICTURE.write_text(picture(Tree(ROOT)))
