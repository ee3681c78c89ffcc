"""Replies of RESP2 and RESP3 as nested tuples that keep each type, so that two servers' can be compared."""

import re

FLOAT = re.compile(rb"-?\d+(\.\d+)?(e[-+]\d+)?")


class Reader:
    """Reads replies off a socket."""

    def __init__(self, sock):
        self._file = sock.makefile("rb", 1 << 16)

    def read(self):
        line = self._file.readline()
        if not line.endswith(b"\r\n"):
            raise EOFError(f"the connection ended within a reply: {line!r}")
        kind, rest = line[:1], line[1:-2]
        if kind in b"$=":
            if rest == b"-1":
                return (kind, None)
            text = self._file.read(int(rest) + 2)[:-2]
            return (kind, text)
        if kind in b"*~>":
            return (kind, None if rest == b"-1" else [self.read() for _ in range(int(rest))])
        if kind == b"%":
            return (kind, [(self.read(), self.read()) for _ in range(int(rest))])
        return (kind, rest)


def command(words):
    """A request's bytes."""
    parts = [b"*%d\r\n" % len(words)]
    for word in words:
        parts.append(b"$%d\r\n%s\r\n" % (len(word), word))
    return b"".join(parts)


def in_order(reply):
    """Sorts the elements of a reply whose order Redis does not define."""
    kind, content = reply
    if not isinstance(content, list):
        return reply
    return (kind, sorted(content, key=repr))


def in_order_by_pairs(reply):
    """Sorts a flat list of names and values by pairs."""
    kind, content = reply
    if kind != b"*" or not isinstance(content, list):
        return in_order(reply)
    return (kind, sorted(zip(content[::2], content[1::2]), key=repr))


def some_error(reply):
    """Treats errors as equal, because a command with two mistakes may report either one."""
    return (b"-", b"") if reply[0] == b"-" else reply


def floats_by_value(reply, spelling=b"%r"):
    """Gives each double one spelling. Redis 7.0 prints 17 digits, and later versions not always the fewest."""
    kind, content = reply
    if kind == b"*" and content:
        return (kind, [floats_by_value(item, spelling) for item in content])
    if kind in b"$," and content and FLOAT.fullmatch(content) and (len(content) > 16 or not content.isdigit()):
        return (kind, spelling % float(content))
    return reply


def coordinates_by_value(reply):
    """Prints doubles with 17 decimal places, as Redis 7 prints coordinates. Redis 8 uses the fewest digits."""
    return floats_by_value(reply, b"%.17f")
