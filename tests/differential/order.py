"""Random commands on collections that Redis keeps in a listpack or an intset, and so returns in a defined order."""

from differential.reference import needs

HASH, INTEGERS, WORDS = ORDERED_KEYS = (b"small-hash", b"small-integers", b"small-words")
DUMP_AND_RESTORE = b"""local payload = redis.call('DUMP', KEYS[1])
return payload and redis.call('RESTORE', KEYS[1], 0, payload, 'REPLACE')"""


def exactly(reply):
    return reply


class OrderCommands:
    """A mixin that requires _random and _some."""

    def _small_integer(self):
        return b"%d" % self._random.randint(-8, 12) ** 3

    def _small_word(self):
        return b"w" + self._small_integer()

    def make_ordered_hash(self):
        fields = self._some(self._small_word)
        return self._random.choice([
            [b"HSET", HASH, *(word for field in fields for word in (field, self._small_integer()))],
            [b"HINCRBY", HASH, fields[0], b"1"], [b"HDEL", HASH, *fields], [b"HSCAN", HASH, b"0"],
            [self._random.choice([b"HGETALL", b"HKEYS", b"HVALS"]), HASH],
            [b"EVAL", DUMP_AND_RESTORE, b"1", HASH]]), exactly

    def _on_ordered_set(self, key, member):
        return self._random.choice([
            [b"SADD", key, *self._some(member)], [b"SREM", key, *self._some(member)], [b"SMEMBERS", key],
            [b"SSCAN", key, b"0"], [b"EVAL", DUMP_AND_RESTORE, b"1", key]]), exactly

    def make_ordered_integers(self):
        return self._on_ordered_set(INTEGERS, self._small_integer)

    @needs(redis=(7, 2), valkey=(7, 2))
    def make_ordered_words(self):
        return self._on_ordered_set(WORDS, self._small_word)
