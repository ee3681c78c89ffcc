"""Random commands on hash field TTLs, for Commands to choose among."""

from differential.reference import needs
from differential.replies import in_order, in_order_by_pairs

HASHES = [b"timed0", b"timed1"]
# Corruption could give these a time that passes during the run. make_field_syntax() covers their errors.
WITH_FIELD_TTL = (b"HEXPIRE", b"HPEXPIRE", b"HGETEX", b"HSETEX")
# Absolute times are later than any relative one, which depends on when the server got the command.
ABSOLUTE_S = 9_000_000_000
TTL_S = 100_000_000


def exactly(reply):
    return reply


def times_compared(is_exact):
    """Returns a normalizer that keeps only the two leading digits of a time, unless `is_exact(time)`."""
    return lambda reply: reply if reply[0] != b"*" else (
        b"*", [(kind, time if is_exact(int(time)) else b"%.1e" % int(time)) for kind, time in reply[1]])


class HashTtlCommands:
    """A mixin that requires _random, _reference, _key, _field, _value and _some."""

    def _hash(self):
        return self._random.choice(HASHES) if self._random.random() < 0.6 else self._key()

    def _fields_clause(self, with_values=False):
        fields = self._some(self._field)
        words = [word for field in fields for word in (field, self._value())] if with_values else fields
        return [b"FIELDS", b"%d" % len(fields), *words]

    def _field_time(self, option):
        """Returns the argument of EX, PX, EXAT or PXAT. One in ten has already passed."""
        if self._random.random() < 0.1:
            return b"0"
        seconds = ABSOLUTE_S + self._random.randrange(3) if option.endswith(b"AT") else TTL_S
        return b"%d" % (seconds * 1000 + self._random.choice([0, 700]) if option.startswith(b"P") else seconds)

    def _expiry_option(self, other):
        option = self._random.choice([b"EX", b"PX", b"EXAT", b"PXAT"])
        return self._random.choice([[], [other]] + 3 * [[option, self._field_time(option)]])

    def _clauses(self, *clauses):
        if self._reference.is_at_least(redis=(8, 4)):
            clauses = self._random.sample(clauses, len(clauses))
        return [word for clause in clauses for word in clause]

    @needs("hexpire")
    def make_hexpire(self):
        name, option = self._random.choice([(b"HEXPIRE", b"EX"), (b"HPEXPIRE", b"PX"), (b"HEXPIREAT", b"EXAT"),
                                            (b"HPEXPIREAT", b"PXAT")])
        conditions = [[], [b"NX"], [b"XX"]] + ([[b"GT"], [b"LT"]] if name.endswith(b"AT") else [])
        return [name, self._hash(), self._field_time(option),
                *self._clauses(self._random.choice(conditions), self._fields_clause())], exactly

    @needs("httl")
    def make_httl(self):
        name, exact_from = self._random.choice([(b"HTTL", float("inf")), (b"HPTTL", float("inf")),
                                                (b"HEXPIRETIME", ABSOLUTE_S), (b"HPEXPIRETIME", ABSOLUTE_S * 1000)])
        return [name, self._hash(), *self._fields_clause()], times_compared(lambda time: time >= exact_from)

    @needs("hpersist")
    def make_hpersist(self):
        return [b"HPERSIST", self._hash(), *self._fields_clause()], exactly

    @needs("hgetdel")
    def make_hgetdel(self):
        return [b"HGETDEL", self._hash(), *self._fields_clause()], exactly

    @needs("hgetex")
    def make_hgetex(self):
        return [b"HGETEX", self._hash(), *self._clauses(self._expiry_option(b"PERSIST"), self._fields_clause())], exactly

    @needs("hsetex")
    def make_hsetex(self):
        conditions = self._random.choice([[], [], [b"FNX"], [b"FXX"]])
        if self._reference.is_at_least(valkey=(9, 1)):
            conditions += self._random.choice([[], [], [b"NX"], [b"XX"]])
        return [b"HSETEX", self._hash(),
                *self._clauses(conditions, self._expiry_option(b"KEEPTTL"), self._fields_clause(True))], exactly

    @needs(redis=(8, 8))
    def make_field_syntax(self):
        """Makes mostly invalid commands. NX and XX are left out where Valkey allows more than Redis does."""
        start = self._random.choice([b"HTTL none", b"HPERSIST k0", b"HGETDEL k0", b"HGETEX k0", b"HSETEX k0",
                                     b"HEXPIREAT k0", b"HPEXPIREAT k0 0"])
        parts = [b"FIELDS 1 f0", b"FIELDS 1 f0 v", b"FIELDS", b"FIELDS 2", b"0", b"1", b"-1", b"x", b"EXAT", b"PXAT 1",
                 b"70368744177664", b"PERSIST", b"KEEPTTL", b"FNX", b"FXX", b"GT", b"LT"]
        return b" ".join([start, *self._some(lambda: self._random.choice(parts))]).split(), exactly

    @needs("hexpire")
    def make_write_beside_field_ttls(self):
        words, compared = self._random.choice([self.make_hset, self.make_hset, self.make_hsetnx, self.make_hdel,
                                               self.make_hincrby, self.make_hincrbyfloat])()
        return [words[0], self._hash(), *words[2:]], compared

    @needs("hexpire")
    def make_whole_hash_with_field_ttls(self):
        key = self._hash()
        return self._random.choice([
            ([b"HGETALL", key], in_order_by_pairs), ([b"HVALS", key], in_order), ([b"HLEN", key], exactly),
            ([b"PERSIST", key], exactly), ([b"EXPIREAT", key, b"%d" % ABSOLUTE_S], exactly),
            ([b"COPY", self._random.choice(HASHES), key, b"REPLACE"], exactly),
            ([b"RENAME", self._random.choice(HASHES), key], exactly)])
