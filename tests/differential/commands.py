"""Generates random commands of all data types on a few keys, sometimes with invalid arguments."""

import random
import re

from differential.geo import LENIENT, GeoCommands
from differential.hash_ttls import WITH_FIELD_TTL, HashTtlCommands
from differential.hyperloglogs import LOG_KEYS, HyperLogLogCommands
from differential.lists import ListCommands
from differential.newer import NewerCommands
from differential.order import ORDERED_KEYS, OrderCommands
from differential.reference import Reference, needs
from differential.replies import coordinates_by_value, floats_by_value, in_order, in_order_by_pairs, some_error
from differential.sorted_sets import EQUAL_SCORE_KEYS, SortedSetCommands
from differential.streams import StreamCommands

KEYS = [b"k%d" % i for i in range(12)]
FIELDS = [b"f%d" % i for i in range(8)] + [b"", b"\x00\r\n\xff", b"7", b"-3", b"x" * 70]
VALUES = [b"", b"0", b"1", b"-1", b"10", b"007", b"3.5", b"1e3", b"abc", b"\x00\xff\r\n", b"nan", b"inf",
          b"9223372036854775807", b"-9223372036854775808", b"9223372036854775808", b" 1", b"v" * 100]
FAR_MS = 10_000_000
# Servers may answer these differently unless all elements are asked for.
ANY_ELEMENT = (b"SPOP", b"SRANDMEMBER", b"HRANDFIELD", b"ZRANDMEMBER", b"HSCAN", b"SSCAN", b"ZSCAN")
WAITING = (b"BZPOPMIN", b"BZPOPMAX", b"BZMPOP", b"BLPOP", b"BRPOP", b"BLMPOP", b"BLMOVE", b"BRPOPLPUSH")


def exactly(reply):
    return reply


def sorted_texts(reply):
    """Sorts a reply. Redis compares only up to the first NUL, so strings that match up to there
    have no defined order.
    """
    kind, content = reply
    if isinstance(content, list) and any(b"\0" in (text or b"") for _, text in content):
        return in_order(reply)
    return reply


def up_to_nul(reply):
    """Keeps the part of each string that Redis sorts by, because LIMIT may pick any of several ties."""
    kind, content = reply
    if not isinstance(content, list):
        return reply
    return (kind, [(part, text.partition(b"\0")[0]) for part, text in content])


def page(reply):
    """Normalizes a scan page that holds all elements, whose order is undefined."""
    kind, content = reply
    if kind != b"*" or not isinstance(content, list) or len(content) != 2:
        return reply
    return (kind, [content[0], in_order(content[1])])


def pairs_page(reply):
    kind, content = reply
    if kind != b"*" or not isinstance(content, list) or len(content) != 2:
        return reply
    return (kind, [content[0], in_order_by_pairs(content[1])])


def without_early_expiry(words):
    """The servers get a command at different times, so no key may expire during a run."""
    if words[0] in (b"EXPIRE", b"PEXPIRE") and len(words) > 2 and words[2].isdigit() and 0 < int(words[2]) < FAR_MS:
        return [*words[:2], b"%d" % FAR_MS, *words[3:]]
    return words


def without_extreme_integers(words):
    """Avoids extreme integers where they overflow: in LPOS and LREM of Redis 7.0, and in LSET of later servers."""
    if words[0] not in (b"LPOS", b"LREM", b"LSET"):
        return words
    return [word[:9] if word in (b"-9223372036854775808", b"9223372036854775807") else word for word in words]


def may_be_corrupted(words):
    if words[0] == b"GETEX":
        return False  # A short TTL would run out during the comparison.
    if b"IFDEQ" in words or b"IFDNE" in words:
        return False  # Redis 8.8 sends two replies to SET with GET and an invalid digest.
    # A corrupted lexicographic command could run on members with different scores, and a long value would make
    # Redis give up a small collection's order.
    has_special_key = any(word in EQUAL_SCORE_KEYS or word in ORDERED_KEYS for word in words[1:4])
    return words[0] not in ANY_ELEMENT + LENIENT + WITH_FIELD_TTL and not has_special_key


class Commands(SortedSetCommands, ListCommands, StreamCommands, GeoCommands, HyperLogLogCommands, HashTtlCommands,
               OrderCommands, NewerCommands):
    """Generates pairs of command arguments and a function that normalizes the reply."""

    def __init__(self, seed, reference=Reference()):
        self._random = random.Random(seed)
        self._reference = reference
        self._queued = []
        makers = [getattr(self, name) for name in dir(self) if name.startswith("make_")]
        self._makers = [maker for maker in makers if not hasattr(maker, "suits") or maker.suits(reference)]

    def restrict(self, pattern):
        self._makers = [maker for maker in self._makers if re.search(pattern, maker.__name__)]

    def next(self):
        if not self._queued:
            words, compared = self._generate()
            normalized = self._float_normalizer(words[0].upper())
            self._queued = [*self._consumer_creations(words), (words, lambda reply: compared(normalized(reply)))]
        return self._queued.pop(0)

    def _float_normalizer(self, name):
        if name.startswith(b"GEO") and self._reference.is_at_least(redis=(8, 0)):
            return coordinates_by_value
        return floats_by_value if name.startswith((b"Z", b"BZ")) else exactly

    def _generate(self):
        words, compared = self._random.choice(self._makers)()
        if self._random.random() < 0.02 and may_be_corrupted(words) and not self._is_unchecked_xsetid(words):
            return (without_extreme_integers(without_early_expiry(self._corrupt(words))),
                    lambda reply: some_error(compared(reply)))
        return without_extreme_integers(words), compared

    def _corrupt(self, words):
        """Corrupts a command by adding, removing or replacing an argument."""
        words = list(words)
        which = self._random.randrange(3)
        wrong = self._value()
        if wrong[:1] in (b"", b"\0", b" "):  # some commands of Redis read these as the number 0
            wrong = b"x"
        if words[0] in WAITING:  # Corruption could turn any number into the timeout.
            return [*words, b"x"]
        if which == 0:
            words.append(wrong)
        elif which == 1 and len(words) > 1:
            words.pop()
        elif len(words) > 1 and words[1] not in LOG_KEYS:  # HyperLogLog bytes must never be compared.
            words[self._random.randrange(1, len(words))] = wrong
        return words

    def _key(self):
        return self._random.choice(KEYS)

    def _field(self):
        return self._random.choice(FIELDS)

    def _value(self):
        return self._random.choice(VALUES)

    def _some(self, make, most=4):
        return [make() for _ in range(self._random.randint(1, most))]

    _pairs_page = staticmethod(pairs_page)

    def _case(self, word):
        return word if self._random.random() < 0.9 else word.lower()

    # hashes

    def make_hset(self):
        pairs = [word for _ in range(self._random.randint(1, 4))
                 for word in (self._field(), self._value())]
        return [self._case(self._random.choice([b"HSET", b"HMSET"])), self._key(), *pairs], exactly

    def make_hsetnx(self):
        return [b"HSETNX", self._key(), self._field(), self._value()], exactly

    def make_hdel(self):
        return [b"HDEL", self._key(), *self._some(self._field)], exactly

    def make_hget(self):
        name = self._random.choice([b"HGET", b"HEXISTS", b"HSTRLEN"])
        return [name, self._key(), self._field()], exactly

    def make_hmget(self):
        return [b"HMGET", self._key(), *self._some(self._field)], exactly

    def make_hgetall(self):
        return [b"HGETALL", self._key()], in_order_by_pairs

    def make_hkeys(self):
        return [self._random.choice([b"HKEYS", b"HVALS"]), self._key()], in_order

    def make_hincrby(self):
        return [b"HINCRBY", self._key(), self._field(), self._value()], exactly

    def make_hincrbyfloat(self):
        return [b"HINCRBYFLOAT", self._key(), self._field(), self._value()], exactly

    def make_hscan(self):
        options = self._random.choice([[], [b"MATCH", b"f*"], [b"COUNT", b"0"], [b"MATCH"]])
        return [b"HSCAN", self._key(), b"0", b"COUNT", b"1000", *options], pairs_page

    @needs(redis=(7, 4), valkey=(8, 0))
    def make_scan_without_values(self):
        name = self._random.choice([b"HSCAN", b"HSCAN", b"SSCAN", b"ZSCAN"])
        return [name, self._hash(), b"0", b"NOVALUES", b"COUNT", b"1000"], page

    def make_hrandfield(self):
        return [b"HRANDFIELD", self._key(), b"1000",
                *self._random.choice([[], [b"WITHVALUES"], [b"else"]])], self._by_pairs_or_not

    @staticmethod
    def _by_pairs_or_not(reply):
        kind, content = reply
        return (kind, sorted(content, key=repr)) if isinstance(content, list) else reply

    # sets

    def make_sadd(self):
        return [b"SADD", self._key(), *self._some(self._field)], exactly

    def make_srem(self):
        return [b"SREM", self._key(), *self._some(self._field)], exactly

    def make_sismember(self):
        return [b"SISMEMBER", self._key(), self._field()], exactly

    def make_smismember(self):
        return [b"SMISMEMBER", self._key(), *self._some(self._field)], exactly

    def make_smembers(self):
        return [b"SMEMBERS", self._key()], in_order

    def make_smove(self):
        return [b"SMOVE", self._key(), self._key(), self._field()], exactly

    def make_spop(self):
        return [b"SPOP", self._key(), self._random.choice([b"0", b"1000", b"-1"])], in_order

    def make_srandmember(self):
        return [b"SRANDMEMBER", self._key(), self._random.choice([b"0", b"1000", b"x"])], in_order

    def make_sscan(self):
        return [b"SSCAN", self._key(), b"0", b"COUNT", b"1000"], page

    def make_algebra(self):
        name = self._random.choice([b"SINTER", b"SUNION", b"SDIFF"])
        return [name, *self._some(self._key, 3)], in_order

    def make_algebra_store(self):
        name = self._random.choice([b"SINTERSTORE", b"SUNIONSTORE", b"SDIFFSTORE"])
        return [name, self._key(), *self._some(self._key, 3)], exactly

    def make_sintercard(self):
        keys = self._some(self._key, 3)
        limit = self._random.choice([[], [b"LIMIT", b"1"], [b"LIMIT", b"-1"], [b"LIMIT"]])
        return [b"SINTERCARD", b"%d" % len(keys), *keys, *limit], exactly

    def _numeric(self):
        """Returns SORT's options for a numeric sort, unless the reference parses numbers unlike Redis 7.4."""
        return [] if self._reference.version < (8, 0) else [b"ALPHA"]

    def make_sort(self):
        options = self._random.choice([[b"ALPHA"], [b"ALPHA", b"DESC"], self._numeric(),
                                       [*self._numeric(), b"LIMIT", b"0", b"2"],
                                       [b"ALPHA", b"GET", b"#", b"GET", b"k*"],
                                       [b"ALPHA", b"BY", b"k*->f1", b"GET", b"k*->f2"]])
        # Elements of equal weight have no defined order.
        compared = in_order if b"BY" in options else up_to_nul if b"LIMIT" in options else sorted_texts
        return [self._random.choice([b"SORT", b"SORT_RO"]), self._key(), *options], compared

    # all types

    def make_any(self):
        name = self._random.choice([b"TYPE", b"DEL", b"EXISTS", b"HLEN", b"SCARD", b"PERSIST", b"UNLINK",
                                    b"STRLEN", b"GET", b"TTL", b"INCR"])
        return [name, self._key()], self._approximate_ttl if name == b"TTL" else exactly

    @staticmethod
    def _approximate_ttl(reply):
        """Approximates a TTL, because the two servers are queried at different times."""
        kind, number = reply
        return (kind, b"many") if kind == b":" and int(number) > 0 else reply

    def make_string(self):
        return self._random.choice([
            [b"SET", self._key(), self._value()],
            [b"SET", self._key(), self._value(), b"NX"],
            [b"SET", self._key(), self._value(), b"GET"],
            [b"SET", self._key(), self._value(), b"KEEPTTL"],
            [b"APPEND", self._key(), self._value()],
            [b"GETDEL", self._key()],
        ]), exactly

    def make_getex(self):
        options = self._random.choice([[], [b"PERSIST"], [b"PX", b"%d" % FAR_MS], [b"PXAT", b"1"]])
        return [b"GETEX", self._key(), *options], exactly

    def make_bits(self):
        offset = b"%d" % self._random.randrange(200)
        field = [self._random.choice([b"u1", b"i5", b"u8", b"i64"]), offset]
        number = self._random.choice([b"0", b"1", b"-1", b"100", b"300"])
        overflow = [b"OVERFLOW", self._random.choice([b"WRAP", b"SAT", b"FAIL"])]
        return self._random.choice([
            [b"SETBIT", self._key(), offset, number],
            [b"GETBIT", self._key(), offset],
            [b"BITFIELD", self._key(), *overflow, b"SET", *field, number],
            [b"BITFIELD", self._key(), *overflow, b"INCRBY", *field, number, b"GET", *field],
        ]), exactly

    def make_expiry(self):
        return self._random.choice([
            [b"PEXPIRE", self._key(), b"%d" % FAR_MS],
            [b"PEXPIRE", self._key(), b"%d" % FAR_MS, b"NX"],
            [b"EXPIRE", self._key(), b"-1"],
        ]), exactly

    def make_move(self):
        return self._random.choice([
            [b"RENAME", self._key(), self._key()],
            [b"RENAMENX", self._key(), self._key()],
            [b"COPY", self._key(), self._key()],
            [b"COPY", self._key(), self._key(), b"REPLACE"],
        ]), exactly
