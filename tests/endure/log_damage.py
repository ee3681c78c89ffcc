"""Damages the write log or other files of a stopped node. plugins/buffer/write_log.cc defines the log's format. Damage
beyond its mark is indistinguishable from a crash, and is excluded (docs/design/storage.md).
"""

import re
import struct

from harness.disk import SECTOR_BYTES

HEADER_BYTES = 4096
SLOT = struct.Struct("<QQIQQ")  # checksum, version, size of the value, seed, synced bytes
DAMAGES = ("flip", "zero-head", "zero-end", "cut", "empty", "remove")


def logs_of(node):
    return sorted((node.data / "data-rocksdb" / "write-log").glob("*.log"))


def synced_bytes(content):
    if len(content) < HEADER_BYTES:
        return 0
    return max(SLOT.unpack_from(content, at)[-1] for at in (0, HEADER_BYTES // 2))


def zero(content, begin, end):
    content[begin:end] = bytes(len(content[begin:end]))


def damage(node, kind, chance):
    """Damages the newest log that has synced records. Returns its name and the damage, or None if there is no such log."""
    for path in reversed(logs_of(node)):
        content = bytearray(path.read_bytes())
        # Zeros at the end of the last record could be zeroed without effect.
        end = len(content[:synced_bytes(content)].rstrip(b"\0"))
        if end <= HEADER_BYTES:
            continue
        place = chance.randrange(chance.choice((HEADER_BYTES, max(HEADER_BYTES, end - SECTOR_BYTES))), end)
        if kind == "flip":
            content[place] ^= 1 << chance.randrange(8)
        elif kind in ("zero-head", "zero-end"):
            zero(content, *((0, HEADER_BYTES) if kind == "zero-head" else (place, len(content))))
        else:
            del content[place if kind == "cut" else 0:]
        path.write_bytes(content)
        if kind == "remove":
            path.unlink()
        return path.name, f"{kind} at byte {place}"
    return None


def damage_files(folder, directories, chance):
    """Removes, empties, cuts or partly zeroes up to three files in the directories, which are below `folder`. Returns
    what it did to each kind of file. A kind is a path with N in place of its numbers.
    """
    by_kind = {}  # Otherwise the many table and value files would crowd out the others.
    for path in sorted(path for directory in directories for path in directory.rglob("*")):
        if path.is_file() and path.stat().st_size:
            by_kind.setdefault(re.sub(r"\d+", "N", str(path.relative_to(folder))), []).append(path)
    done = {}
    for kind in chance.sample(list(by_kind), min(len(by_kind), chance.randint(1, 3))):
        path, how = chance.choice(by_kind[kind]), chance.choice(("remove", "empty", "cut", "zero", "zero-end"))
        content = bytearray(path.read_bytes())
        place = chance.randrange(len(content.rstrip(b"\0")) or 1)
        if how.startswith("zero"):
            place -= place % SECTOR_BYTES
            zero(content, place, place + chance.choice((1, 8, 64)) * SECTOR_BYTES if how == "zero" else len(content))
        else:
            del content[place if how == "cut" else 0:]
        path.unlink()  # A checkpoint may share the file.
        if how != "remove":
            path.write_bytes(content)
        done[kind] = f"{how} {path.relative_to(folder)} at byte {place}"
    return done
