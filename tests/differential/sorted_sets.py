"""Random commands of sorted sets, for Commands to choose among."""

import re

from differential.replies import in_order

SCORES = [b"0", b"1", b"2", b"2", b"-1", b"3.5", b"1e3", b"inf", b"-inf", b"0.1", b"nan", b"x", b"",
          b"9007199254740993"]
SCORE_BOUNDS = [b"-inf", b"+inf", b"0", b"(1", b"(2", b"2", b"3.5", b"-1", b"(x", b"nan"]
LEX_BOUNDS = [b"-", b"+", b"[f1", b"(f1", b"[f5", b"(f5", b"[", b"(", b"f", b"+x"]
EQUAL_SCORE_KEYS = [b"l0", b"l1", b"l2"]  # Lexicographic ranges require all members to have the same score.
INDEXES = [b"0", b"-1", b"1", b"2", b"-3", b"100", b"-100", b"x"]


def exactly(reply):
    return reply


def with_exponents(page):
    """Normalizes scores of 18 or 19 digits, whose format in Redis's ZSCAN depends on the set's encoding."""
    kind, content = page
    if kind != b"*" or not isinstance(content, list) or len(content) != 2:
        return page
    cursor, (list_kind, items) = content
    items = [(its, b"%.17g" % int(text) if place % 2 == 1 and re.fullmatch(rb"-?\d{18,19}", text) else text)
             for place, (its, text) in enumerate(items)]
    return (kind, [cursor, (list_kind, items)])


class SortedSetCommands:
    """A mixin that requires _random, _key, _field and _some."""

    def _score(self):
        return self._random.choice(SCORES)

    def _ends(self, ends):
        return [self._random.choice(ends), self._random.choice(ends)]

    def _maybe(self, *words):
        return list(words) if self._random.random() < 0.4 else []

    def make_zadd(self):
        return self._zadd([])

    def make_zadd_options(self):
        options = [option for option in (b"NX", b"XX", b"GT", b"LT", b"CH", b"INCR")
                   if self._random.random() < 0.2]
        return self._zadd(options)

    def _zadd(self, options):
        pairs = [word for _ in range(self._random.randint(1, 4)) for word in (self._score(), self._field())]
        return [self._case(b"ZADD"), self._key(), *options, *pairs], exactly

    def make_zincrby(self):
        return [b"ZINCRBY", self._key(), self._score(), self._field()], exactly

    def make_zrem(self):
        return [b"ZREM", self._key(), *self._some(self._field)], exactly

    def make_zscore(self):
        name = self._random.choice([b"ZSCORE", b"ZRANK", b"ZREVRANK"])
        return [name, self._key(), self._field()], exactly

    def make_zmscore(self):
        return [b"ZMSCORE", self._key(), *self._some(self._field)], exactly

    def make_zcount(self):
        return self._random.choice([
            [b"ZCARD", self._key()],
            [b"ZCOUNT", self._key(), *self._ends(SCORE_BOUNDS)],
            [b"ZLEXCOUNT", self._random.choice(EQUAL_SCORE_KEYS), *self._ends(LEX_BOUNDS)],
        ]), exactly

    def make_zadd_even(self):
        return [b"ZADD", self._random.choice(EQUAL_SCORE_KEYS), b"0", self._field()], exactly

    def _key_for(self, ends):
        return self._random.choice(EQUAL_SCORE_KEYS) if ends is LEX_BOUNDS else self._key()

    def make_zrange(self):
        by, ends = self._random.choice([([], INDEXES), ([b"BYSCORE"], SCORE_BOUNDS), ([b"BYLEX"], LEX_BOUNDS)])
        return [b"ZRANGE", self._key_for(ends), *self._ends(ends), *by, *self._maybe(b"REV"),
                *self._maybe(b"LIMIT", b"1", b"2"), *self._maybe(b"WITHSCORES")], exactly

    def make_zrange_old(self):
        name, ends = self._random.choice([
            (b"ZREVRANGE", INDEXES), (b"ZRANGEBYSCORE", SCORE_BOUNDS), (b"ZREVRANGEBYSCORE", SCORE_BOUNDS),
            (b"ZRANGEBYLEX", LEX_BOUNDS), (b"ZREVRANGEBYLEX", LEX_BOUNDS)])
        return [name, self._key_for(ends), *self._ends(ends), *self._maybe(b"WITHSCORES"),
                *self._maybe(b"LIMIT", b"1", b"-1")], exactly

    def make_zrangestore(self):
        by, ends = self._random.choice([([], INDEXES), ([b"BYSCORE"], SCORE_BOUNDS), ([b"BYLEX"], LEX_BOUNDS)])
        return [b"ZRANGESTORE", self._key(), self._key_for(ends), *self._ends(ends), *by,
                *self._maybe(b"REV")], exactly

    def make_zremrange(self):
        name, ends = self._random.choice([(b"ZREMRANGEBYRANK", INDEXES), (b"ZREMRANGEBYSCORE", SCORE_BOUNDS),
                                          (b"ZREMRANGEBYLEX", LEX_BOUNDS)])
        return [name, self._key_for(ends), *self._ends(ends)], exactly

    def make_zpop(self):
        return [self._random.choice([b"ZPOPMIN", b"ZPOPMAX"]), self._key(),
                *self._maybe(self._random.choice([b"2", b"0", b"-1", b"100"]))], exactly

    def make_zmpop(self):
        keys = self._some(self._key, 3)
        return [b"ZMPOP", b"%d" % len(keys), *keys, self._random.choice([b"MIN", b"MAX"]),
                *self._maybe(b"COUNT", b"3")], exactly

    def make_waiting_pop(self):
        """Makes a blocking sorted set pop with a short timeout."""
        keys = self._some(self._key, 3)
        timeout = self._random.choice([b"0.01", b"0.001", b"1e-2", b"-1", b"x", b"-inf"])
        return self._random.choice([
            [self._random.choice([b"BZPOPMIN", b"BZPOPMAX"]), *keys, timeout],
            [b"BZMPOP", timeout, b"%d" % len(keys), *keys, self._random.choice([b"MIN", b"MAX"]),
             *self._maybe(b"COUNT", b"3")]]), exactly

    def make_zalgebra(self):
        name = self._random.choice([b"ZUNION", b"ZINTER", b"ZDIFF"])
        keys = self._some(self._key, 3)
        return [name, b"%d" % len(keys), *keys, *self._joined(name, keys), *self._maybe(b"WITHSCORES")], exactly

    def make_zalgebra_store(self):
        name = self._random.choice([b"ZUNIONSTORE", b"ZINTERSTORE", b"ZDIFFSTORE"])
        keys = self._some(self._key, 3)
        return [name, self._key(), b"%d" % len(keys), *keys, *self._joined(name, keys)], exactly

    def _joined(self, name, keys):
        if name.startswith(b"ZDIFF"):
            return []
        weights = [self._random.choice([b"1", b"2", b"0.5", b"0.1"]) for _ in keys]
        return [*self._maybe(b"WEIGHTS", *weights),
                *self._maybe(b"AGGREGATE", self._random.choice([b"SUM", b"MIN", b"MAX"]))]

    def make_zintercard(self):
        keys = self._some(self._key, 3)
        return [b"ZINTERCARD", b"%d" % len(keys), *keys, *self._maybe(b"LIMIT", b"1")], exactly

    def make_zrandmember(self):
        return [b"ZRANDMEMBER", self._key(), b"1000"], in_order

    def make_zscan(self):
        return [b"ZSCAN", self._key(), b"0", b"COUNT", b"1000"], lambda reply: self._pairs_page(with_exponents(reply))
