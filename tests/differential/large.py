"""Random commands on collections of several hundred elements, which the store keeps and sends in parts."""

from differential.commands import Commands
from differential.replies import some_error
from differential.sorted_sets import EQUAL_SCORE_KEYS

ADD_ENTRIES = b"for i = 1, 300 do redis.call('XADD', KEYS[1], ARGV[1] .. '-' .. i, 'f', i) end"
ELEMENTS = 600  # Commands that return random or unordered elements always request more than this.


def exactly(reply):
    return reply


class LargeCommands(Commands):
    def __init__(self, *args):
        super().__init__(*args)
        self._makers += [self.make_grown] * (len(self._makers) // 4) + [self.make_events] * 3
        self._events = 0

    def _field(self):
        few = self._random.random() < 0.4
        return super()._field() if few else b"g%d" % self._random.randrange(ELEMENTS)

    def make_events(self):
        self._events += 1
        return [b"EVAL", ADD_ENTRIES, b"1", self._key(), b"%d" % self._events], some_error

    def make_grown(self):
        """Makes a key large, if it is not of another type."""
        first = self._random.randrange(ELEMENTS // 2)
        names = [b"g%d" % i for i in range(first, first + self._random.randint(200, ELEMENTS // 2))]
        kind = self._random.choice([b"HSET", b"SADD", b"ZADD", b"ZADD", b"RPUSH", b"LPUSH"])
        key = self._random.choice(EQUAL_SCORE_KEYS) if kind == b"ZADD" and self._random.random() < 0.3 else self._key()
        score = b"1" if key in EQUAL_SCORE_KEYS else None
        if kind == b"HSET":
            key = self._hash() if "hexpire" in self._reference.commands else key
            words = [word for name in names for word in (name, self._value())]
        elif kind == b"ZADD":
            words = [word for name in names
                     for word in (score or b"%d" % self._random.randrange(50), name)]
        else:
            words = names
        return [kind, key, *words], exactly
