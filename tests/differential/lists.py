"""Random commands of lists, for Commands to choose among."""

COUNTS = [b"0", b"1", b"2", b"-1", b"-2", b"100", b"x", b"-9223372036854775808", b"9223372036854775807"]
PLACES = [b"0", b"-1", b"1", b"2", b"-2", b"-3", b"100", b"-100", b"x", b"9223372036854775807",
          b"-9223372036854775808"]
SIDES = [b"LEFT", b"RIGHT", b"left", b"RIGHT", b"LEFT", b"middle"]


def exactly(reply):
    return reply


class ListCommands:
    """A mixin that requires _random, _key, _field, _some and _maybe."""

    def _element(self):
        return self._random.choice([b"a", b"b", b"c", b"1", self._field()])

    def _of(self, words):
        return self._random.choice(words)

    def make_push(self):
        name = self._of([b"LPUSH", b"RPUSH", b"LPUSH", b"RPUSH", b"LPUSHX", b"RPUSHX"])
        return [self._case(name), self._key(), *self._some(self._element)], exactly

    def make_pop(self):
        return [self._of([b"LPOP", b"RPOP"]), self._key(), *self._maybe(self._of(COUNTS))], exactly

    def make_lrange(self):
        name = self._of([b"LRANGE", b"LRANGE", b"LRANGE", b"LTRIM"])
        return [name, self._key(), self._of(PLACES), self._of(PLACES)], exactly

    def make_lall(self):
        return self._of([[b"LRANGE", self._key(), b"0", b"-1"], [b"LLEN", self._key()]]), exactly

    def make_lindex(self):
        return [b"LINDEX", self._key(), self._of(PLACES)], exactly

    def make_lset(self):
        return [b"LSET", self._key(), self._of(PLACES), self._element()], exactly

    def make_linsert(self):
        return [b"LINSERT", self._key(), self._of([b"BEFORE", b"after", b"AFTER", b"before", b"in"]),
                self._element(), self._element()], exactly

    def make_lrem(self):
        return [b"LREM", self._key(), self._of(COUNTS), self._element()], exactly

    def make_lpos(self):
        return [b"LPOS", self._key(), self._element(), *self._maybe(b"RANK", self._of(COUNTS)),
                *self._maybe(b"COUNT", self._of(COUNTS)), *self._maybe(b"MAXLEN", self._of(COUNTS))], exactly

    def make_lmove(self):
        return self._of([[b"LMOVE", self._key(), self._key(), self._of(SIDES), self._of(SIDES)],
                         [b"RPOPLPUSH", self._key(), self._key()]]), exactly

    def make_lmpop(self):
        keys = self._some(self._key, 3)
        return [b"LMPOP", b"%d" % len(keys), *keys, self._of(SIDES),
                *self._maybe(b"COUNT", self._of(COUNTS))], exactly

    def make_waiting_list_pop(self):
        """Makes a blocking list pop with a short timeout."""
        keys = self._some(self._key, 3)
        timeout = self._of([b"0.001", b"1e-3", b"-1", b"x"])
        return self._of([
            [self._of([b"BLPOP", b"BRPOP"]), *keys, timeout],
            [b"BLMPOP", timeout, b"%d" % len(keys), *keys, self._of(SIDES), *self._maybe(b"COUNT", b"3")],
            [b"BLMOVE", self._key(), self._key(), self._of(SIDES), self._of(SIDES), timeout],
            [b"BRPOPLPUSH", self._key(), self._key(), timeout]]), exactly

    def make_sort_store(self):
        options = self._of([[b"ALPHA"], [b"BY", b"nosort"], self._numeric(), [b"ALPHA", b"GET", b"#", b"GET", b"k*"]])
        return [b"SORT", self._key(), *options, b"STORE", self._key()], exactly
