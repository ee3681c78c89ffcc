"""Generates the commands and options that Redis and Valkey have added since Redis 7.0, except those of hashes."""

from differential.reference import needs
from differential.replies import some_error
from differential.streams import exactly

STRINGS = [b"c0", b"c1", b"c2"]
DIGESTS = [b"65cd25028f98f158", b"65CD25028F98F158", b"2d06800538d394c2"]  # The digests of "1" and "".
EXPIRIES = [[], [], [b"KEEPTTL"], [b"PXAT", b"9000000000000"], [b"EXAT", b"9000000001"], [b"EX", b"0"]]
POLICIES = [[], [b"KEEPREF"], [b"DELREF"], [b"ACKED"]]


class NewerCommands:
    """A mixin for Commands."""

    def _string(self):
        return self._random.choice([*STRINGS, self._key()])

    def _likely_value(self):
        return self._random.choice([b"1", b"1", b"", b"GET", self._value()])

    def _comparison(self):
        names = [b"IFEQ", b"IFNE", b"IFDEQ", b"IFDNE"] if "delex" in self._reference.commands else [b"IFEQ"]
        name = self._random.choice(names)
        return [name, self._random.choice(DIGESTS) if b"D" in name else self._likely_value()]

    @needs(redis=(8, 4), valkey=(8, 1))
    def make_compare_and_set(self):
        return [b"SET", self._string(), self._likely_value(), *self._comparison(), *self._maybe(b"GET"),
                *self._random.choice(EXPIRIES)], exactly

    @needs("delex")
    def make_delex(self):
        return self._random.choice([[b"DELEX", self._string(), *self._comparison()], [b"DELEX", self._key()],
                                    [b"DIGEST", self._string()]]), exactly

    @needs("delifeq")
    def make_delifeq(self):
        return [b"DELIFEQ", self._string(), self._likely_value()], exactly

    @needs("msetex")
    def make_msetex(self):
        pairs = self._some(lambda: [self._string(), self._likely_value()], 3)
        return [b"MSETEX", b"%d" % len(pairs), *sum(pairs, []), *self._random.choice([[], [b"NX"], [b"XX"]]),
                *self._random.choice(EXPIRIES)], exactly

    @needs("msetex")
    def make_string_check(self):
        return [self._random.choice([b"GET", b"PEXPIRETIME"]), self._random.choice(STRINGS)], exactly

    @needs(redis=(8, 2))
    def make_bitop(self):
        name = self._random.choice([b"AND", b"OR", b"XOR", b"NOT", b"DIFF", b"DIFF1", b"ANDOR", b"ONE"])
        return [b"BITOP", name, self._random.choice(STRINGS), *self._some(self._string, 5)], exactly

    @needs(redis=(7, 2), valkey=(7, 2))
    def make_rank_with_score(self):
        return [self._random.choice([b"ZRANK", b"ZREVRANK"]), self._key(), self._field(), b"WITHSCORE"], exactly

    @needs(redis=(8, 8))
    def make_aggregate_count(self):
        return [self._random.choice([b"ZUNION", b"ZINTER"]), b"2", self._key(), self._key(),
                *self._maybe(b"WEIGHTS", b"2", b"-0.5"), b"AGGREGATE", b"COUNT", b"WITHSCORES"], exactly

    @needs(valkey=(9, 0))
    def make_polygon_search(self):
        count = self._random.randint(2, 6)
        vertices = [b"%.6f" % self._random.gauss(middle, 3) for middle in (10, 50) * count]
        return [b"GEOSEARCH", self._geo_key(), b"BYPOLYGON", b"%d" % count, *vertices, *self._order(),
                *self._reply_options()], some_error

    @needs(redis=(8, 0))
    def make_xread_last(self):
        return [b"XREAD", *self._maybe(b"COUNT", b"2"), b"STREAMS", self._stream(), self._stream(), b"+",
                self._id()], exactly

    @needs("xdelex")
    def make_xdelex(self):
        ids = self._some(self._id, 3)
        start = self._random.choice([[b"XDELEX", self._stream()], [b"XACKDEL", self._stream(), *self._group()]])
        return [*start, *self._random.choice(POLICIES), b"IDS", b"%d" % len(ids), *ids], exactly

    @needs("xdelex")
    def make_trim_with_policy(self):
        options = [*self._random.choice([[b"MAXLEN", b"4"], [b"MINID", self._id()]]), *self._random.choice(POLICIES)]
        return self._xadd(options) if self._random.random() < 0.5 else ([b"XTRIM", self._stream(), *options], exactly)
