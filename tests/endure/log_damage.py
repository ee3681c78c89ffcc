"""Corrupts the write log of a stopped node. plugins/buffer/write_log.cc defines the format. Damage
that is indistinguishable from a crash is excluded (docs/design/storage.md).
"""

import collections
import struct

FILE_HEAD_BYTES = 12
RECORD_HEAD = struct.Struct("<4sQQQ")  # mark, bytes of the body, bytes that were synced by then, checksum
MARK = b"KWLr"
SECTOR_BYTES = 512
MARGIN_BYTES = 32 << 10
DAMAGES = ("flip", "flip-head", "flip-end", "cut")

Record = collections.namedtuple("Record", "begin end synced")


def logs_of(node):
    return sorted((node.data / "data-rocksdb" / "write-log").glob("*.log"))


def records_in(content):
    records, at = [], FILE_HEAD_BYTES
    while content[at:at + len(MARK)] == MARK and at + RECORD_HEAD.size <= len(content):
        _, body_bytes, synced, _ = RECORD_HEAD.unpack_from(content, at)
        records.append(Record(at, at + RECORD_HEAD.size + body_bytes, synced))
        at = records[-1].end
    return records


def is_flip_detectable(content, record):
    """Returns whether a bit flip is detectable: no sector's share of the data may be within one bit
    of all zeros.
    """
    bounds = [record.begin, *range(record.begin - record.begin % SECTOR_BYTES + SECTOR_BYTES, record.end, SECTOR_BYTES),
              record.end]
    return all(int.from_bytes(content[begin:end]).bit_count() > 1 for begin, end in zip(bounds, bounds[1:]))


def eligible_ranges(content, kind):
    """Returns the (begin, end) byte ranges that are eligible for this kind of damage."""
    records = records_in(content)
    synced_bytes = max((record.synced for record in records), default=0)
    if synced_bytes <= FILE_HEAD_BYTES:
        return []
    if kind == "flip":
        return [(FILE_HEAD_BYTES, synced_bytes)]
    if kind == "flip-head":
        return [(0, FILE_HEAD_BYTES)] if is_flip_detectable(content, records[0]) else []
    if kind == "flip-end":
        return [record[:2]
                for record in records if record.begin >= synced_bytes and is_flip_detectable(content, record)]
    return [(cut.begin, min(cut.end, before.synced + MARGIN_BYTES)) for before, cut in zip(records, records[1:])
            if before.synced != 0 and cut.begin < before.synced + MARGIN_BYTES]


def damage(node, kind, chance):
    """Corrupts the newest log that has records. Returns its name and the damage, or None if there
    is no such log. After a power failure, all remaining records count as synced.
    """
    for path in reversed(logs_of(node)):
        content = bytearray(path.read_bytes())
        if not (places := eligible_ranges(content, kind)):
            continue
        place = chance.randrange(*chance.choice(places))
        if kind == "cut":
            del content[place:]
        else:
            content[place] ^= 1 << chance.randrange(8)
        path.write_bytes(content)
        return path.name, f"{kind} at byte {place}"
    return None
