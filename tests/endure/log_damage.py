"""What a bad device does to the write log of a node that is down (plugins/buffer/write_log.cc has the format)."""

import struct

FILE_HEAD_BYTES = 12
RECORD_HEAD = struct.Struct("<4sQQQ")  # mark, bytes of the body, bytes that were synced by then, checksum
MARK = b"KWLr"
DAMAGES = ("flip", "flip-head", "flip-end", "cut")


def logs_of(node):
    return sorted((node.data / "data-rocksdb" / "write-log").glob("*.log"))


def extent(content):
    """Up to where a later record says that the log was synced, and where its records end."""
    vouched = end = FILE_HEAD_BYTES
    while end + RECORD_HEAD.size <= len(content):
        mark, body_bytes, synced, _ = RECORD_HEAD.unpack_from(content, end)
        if mark != MARK:
            break
        vouched = max(vouched, synced)
        end += RECORD_HEAD.size + body_bytes
    return vouched, end


def damage(node, kind, chance):
    """Harms the newest log that has some records. Returns its name and what was done; None where there is none.
    After a cut of power all records that are there had been synced."""
    for path in reversed(logs_of(node)):
        content = bytearray(path.read_bytes())
        vouched, end = extent(content)
        if vouched == FILE_HEAD_BYTES:
            continue
        place = chance.randrange(*{"flip": (FILE_HEAD_BYTES, vouched), "flip-head": (0, FILE_HEAD_BYTES),
                                   "flip-end": (vouched, end), "cut": (FILE_HEAD_BYTES, end)}[kind])
        if kind == "cut":
            del content[place:]
        else:
            content[place] ^= 1 << chance.randrange(8)
        path.write_bytes(content)
        return path.name, f"{kind} at byte {place} of {end}"
    return None
