"""MkDocs hooks for links to repository files outside docs/, which are not part of the site."""

import posixpath
import re

PARENT_LINK = re.compile(r"\[([^\[\]]+)\]\((\.\./[^)#\s]+)[^)]*\)")


def on_page_markdown(markdown, page, **_):
    """Replaces each such link with the file's path. tests/structure checks that the file exists."""
    def replace(link):
        label, target = link.groups()
        path = posixpath.normpath(posixpath.join("docs", posixpath.dirname(page.file.src_uri), target))
        if path.startswith("docs/"):
            return link[0]
        return f"`{path}`" if path.startswith(label.strip("`")) else f"{label} (`{path}`)"

    return PARENT_LINK.sub(replace, markdown)
