"""Random commands of streams, for Commands to choose among."""

STREAMS = [b"x0", b"x1", b"x2"]
GROUPS = [b"g0", b"g1"]
CONSUMERS = [b"c0", b"c1", b"c2"]
# Idle times are either far below the middle one or far above.
NEVER_MS, LONG_MS, LONGER_MS = b"100000000", b"1000000", b"5000000"
UNIX_MS_MIN = 10 ** 12
# These fields depend on timing or on Redis's memory layout.
UNSTABLE_FIELDS = (b"idle", b"seen-time", b"radix-tree-keys", b"radix-tree-nodes")
ACTIVITY_FIELDS = (b"inactive", b"active-time")  # Redis 7.2 added these.
PROGRESS_FIELDS = (b"entries-read", b"lag")  # Redis 8 corrected these for streams that have lost entries.
# These describe IDMP and XNACK, which Kindred lacks.
UNSUPPORTED_FIELDS = (b"idmp-duration", b"idmp-maxsize", b"pids-tracked", b"iids-tracked", b"iids-added",
                      b"iids-duplicates", b"nacked-count")


def exactly(reply):
    return reply


def without_times(reply, omitted, name=None):
    """Removes the `omitted` fields and time-dependent values from an XINFO reply, or from its field `name`."""
    kind, content = reply
    if name in UNSTABLE_FIELDS:
        return None
    if kind == b"%":
        return (kind, [(key, without_times(value, omitted, key[1])) for key, value in content if key[1] not in omitted])
    if kind == b"*" and content is not None:
        return (kind, [without_times(item, omitted, key[1]) for key, item in zip([(None, None), *content], content)
                       if key[1] not in omitted and item[1] not in omitted])
    return (kind, b"time") if kind == b":" and int(content) >= (0 if name == b"inactive" else UNIX_MS_MIN) else reply


def without_idle(reply):
    """Removes the idle time from XPENDING's entries (id, consumer, idle time, deliveries)."""
    kind, content = reply
    if kind != b"*":
        return reply
    return (kind, [(entry[0], [*entry[1][:2], *entry[1][3:]]) for entry in content])


def whether_stream(reply):
    """Compares only whether the encoding is a stream's. Other encodings depend on the key's past
    size.
    """
    kind, encoding = reply
    return reply if kind != b"$" or encoding in (None, b"stream") else (kind, b"of another type")


class StreamCommands:
    """A mixin that requires _random, _key, _field, _value and _some."""

    _stream_ms = 10

    def _stream(self):
        return self._random.choice(STREAMS) if self._random.random() < 0.95 else self._key()

    def _id(self):
        ms = self._random.randint(max(self._stream_ms - 12, 0), self._stream_ms)
        return self._random.choice([b"%d-1", b"%d-1", b"%d-1", b"%d-2", b"%d", b"%d-0"]) % ms

    def _end(self, ends):
        return self._random.choice([*ends, self._id(), b"(" + self._id()])

    def _group(self):
        return [self._random.choice(GROUPS)]

    def _of_consumer(self):
        return [self._random.choice(GROUPS), self._random.choice(CONSUMERS)]

    def _xadd(self, options):
        self._stream_ms += self._random.choice([0, 1, 1, 1])
        entry_id = self._random.choice([b"%d-1", b"%d-1", b"%d-1", b"%d-*", b"%d"]) % self._stream_ms
        pairs = [word for _ in range(self._random.randint(1, 3)) for word in (self._field(), self._value())]
        return [self._case(b"XADD"), self._stream(), *options, entry_id, *pairs], exactly

    def make_xadd(self):
        return self._xadd([])

    def make_xadd_more(self):
        return self._xadd([])

    def make_xadd_trimmed(self):
        return self._xadd(self._random.choice([
            [b"MAXLEN", b"12"], [b"MAXLEN", b"=", b"8"], [b"MINID", self._id()], [b"NOMKSTREAM"],
            [b"MAXLEN", b"~", b"1000", b"LIMIT", b"10"], [b"MAXLEN", b"5", b"LIMIT", b"10"],
            [b"MAXLEN", b"5", b"MINID", b"5"], [b"MAXLEN", b"-1"]]))

    def make_xtrim(self):
        return [b"XTRIM", self._stream(), *self._random.choice([
            [b"MAXLEN", b"6"], [b"MAXLEN", b"~", b"1000"], [b"MINID", b"=", self._id()], [b"MAXLEN", b"~", b"0"],
            [b"LIMIT", b"5"], [b"MINID", b"~", b"0"]])], exactly

    def make_xdel(self):
        return [b"XDEL", self._stream(), *self._some(self._id)], exactly

    def make_encoding(self):
        return [b"OBJECT", b"ENCODING", self._stream()], whether_stream

    def make_xlen(self):
        return self._random.choice([
            [b"XLEN", self._stream()], [b"TYPE", self._stream()],
            [b"EXISTS", self._stream()], [b"COPY", self._stream(), self._stream(), b"REPLACE"],
            [b"RENAME", self._stream(), self._stream()], [b"PERSIST", self._stream()],
            [b"PEXPIRE", self._stream(), b"10000000"]]), exactly

    def make_xdelete(self):
        if self._random.random() < 0.8:
            return self.make_xlen()
        return [b"DEL", self._stream()], exactly

    def make_xsetid(self):
        self._stream_ms += 1
        older = [] if self._is_unchecked_xsetid([b"XSETID"]) else [self._id()]
        return [b"XSETID", self._stream(), self._random.choice([b"%d-0" % self._stream_ms, *older]),
                *self._random.choice([[], [], [b"ENTRIESADDED", b"100"], [b"ENTRIESADDED", b"2"],
                                      [b"MAXDELETEDID", self._id()], [b"ENTRIESADDED"]])], exactly

    def make_xrange(self):
        count = self._random.choice([[], [], [b"COUNT", b"3"], [b"COUNT", b"0"], [b"COUNT", b"-1"], [b"COUNT"]])
        low, high = self._end([b"-"]), self._end([b"+"])
        if self._random.random() < 0.5:
            return [b"XRANGE", self._stream(), low, high, *count], exactly
        return [b"XREVRANGE", self._stream(), high, low, *count], exactly

    def make_xread(self):
        streams = self._some(self._stream, 3)
        return [b"XREAD", *self._random.choice([[], [b"COUNT", b"2"], [b"COUNT", b"0"]]), b"STREAMS", *streams,
                *[self._random.choice([b"0", b"$", self._id()]) for _ in streams]], exactly

    # groups

    def make_xgroup(self):
        place = self._random.choice([b"0", b"$", self._id()])
        read = self._random.choice([[], [], [b"ENTRIESREAD", b"3"], [b"ENTRIESREAD", b"-2"]])
        return [b"XGROUP", *self._random.choice([
            [b"CREATE", self._stream(), *self._group(), place, *read],
            [b"CREATE", self._stream(), *self._group(), place, b"MKSTREAM", *read],
            [b"CREATE", self._stream(), *self._group(), place, b"MKSTREAM", *read],
            [b"SETID", self._stream(), *self._group(), place, *read],
            [b"CREATECONSUMER", self._stream(), *self._of_consumer()],
            [b"DELCONSUMER", self._stream(), *self._of_consumer()],
            [b"DESTROY", self._stream(), *self._group()],
        ])], exactly

    def make_xreadgroup(self):
        streams = self._some(self._stream, 2)
        options = self._random.choice([[], [b"COUNT", b"2"], [b"COUNT", b"1"], [b"NOACK"]])
        return [b"XREADGROUP", b"GROUP", *self._of_consumer(), *options, b"STREAMS", *streams,
                *[self._random.choice([b">", b">", b">", b"0", self._id()]) for _ in streams]], exactly

    def make_xreadgroup_one(self):
        return [b"XREADGROUP", b"GROUP", *self._of_consumer(), b"COUNT", b"3", b"STREAMS", self._stream(),
                b">"], exactly

    def make_xack(self):
        return [b"XACK", self._stream(), *self._group(), *self._some(self._id, 3)], exactly

    def make_xpending(self):
        if self._random.random() < 0.5:
            return [b"XPENDING", self._stream(), *self._group()], exactly
        idle = self._random.choice([[], [], [b"IDLE", b"0"], [b"IDLE", LONG_MS]])
        consumer = self._random.choice([[], [self._random.choice(CONSUMERS)]])
        return [b"XPENDING", self._stream(), *self._group(), *idle, self._end([b"-"]), self._end([b"+"]),
                self._random.choice([b"10", b"2", b"0", b"-1"]), *consumer], without_idle

    def make_xclaim(self):
        options = self._random.choice([
            [], [b"JUSTID"], [b"FORCE"], [b"FORCE", b"JUSTID"], [b"IDLE", LONGER_MS], [b"TIME", b"1000"],
            [b"RETRYCOUNT", b"7"], [b"LASTID", self._id()]])
        return [b"XCLAIM", self._stream(), *self._of_consumer(), self._idle_min(), *self._some(self._id, 3),
                *options], exactly

    def make_xautoclaim(self):
        options = self._random.choice([[], [b"JUSTID"], [b"COUNT", b"2"], [b"COUNT", b"1", b"JUSTID"], [b"COUNT", b"0"]])
        return [b"XAUTOCLAIM", self._stream(), *self._of_consumer(), self._idle_min(), self._end([b"0", b"-"]),
                *options], exactly

    def _idle_min(self):
        return self._random.choice([b"0", b"0", LONG_MS, NEVER_MS, b"-1"])

    def make_xinfo(self):
        return [b"XINFO", *self._random.choice([
            [b"STREAM", self._stream()], [b"STREAM", self._stream(), b"FULL"],
            [b"STREAM", self._stream(), b"FULL", b"COUNT", self._random.choice([b"2", b"0", b"-1"])],
            [b"GROUPS", self._stream()], [b"CONSUMERS", self._stream(), *self._group()]])], self._stable_info

    # differences between versions

    def _is_redis_7_0(self):
        return self._reference.version < (7, 2)

    def _stable_info(self, reply):
        return without_times(reply, UNSUPPORTED_FIELDS + (ACTIVITY_FIELDS if self._is_redis_7_0() else ()) +
                             (() if self._reference.is_at_least(redis=(8, 2)) else PROGRESS_FIELDS))

    def _is_unchecked_xsetid(self, words):
        """Redis 7.0 accepts a last id below that of a deleted entry."""
        return self._is_redis_7_0() and words[0] == b"XSETID"

    def _consumer_creations(self, words):
        """Returns the commands to send first, because Redis 7.0 creates only consumers that receive entries."""
        streams = []
        if self._is_redis_7_0() and words[0] in (b"XCLAIM", b"XAUTOCLAIM"):
            streams = words[1:2]
        elif self._is_redis_7_0() and words[0] == b"XREADGROUP" and b"STREAMS" in words:
            rest = words[words.index(b"STREAMS") + 1:]
            streams = rest[:len(rest) // 2]
        return [([b"XGROUP", b"CREATECONSUMER", stream, *words[2:4]], exactly) for stream in streams]
