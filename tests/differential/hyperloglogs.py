"""Random commands on HyperLogLogs, for Commands to choose among."""

from differential.replies import some_error

LOG_KEYS = [b"h0", b"h1", b"h2", b"h3"]


def exactly(reply):
    return reply


def registers(reply):
    """Extracts the registers from a payload, ignoring the run-length encoding and Redis's cached
    count.
    """
    kind, payload = reply
    if kind != b"$" or payload is None or payload[:4] != b"HYLL":
        return reply
    packed, values = payload[16:], []
    if payload[4] == 0:
        bits = int.from_bytes(packed, "little")
        return (kind, [bits >> 6 * i & 63 for i in range(16384)])
    i = 0
    while i < len(packed):
        byte = packed[i]
        if byte & 0x80:
            values += [(byte >> 2 & 31) + 1] * ((byte & 3) + 1)
        elif byte & 0x40:
            i += 1
            values += [0] * (((byte & 63) << 8 | packed[i]) + 1)
        else:
            values += [0] * (byte + 1)
        i += 1
    return (kind, values)


class HyperLogLogCommands:
    """A mixin that requires _random, _key and _maybe."""

    def _log_key(self):
        return self._random.choice(LOG_KEYS)

    def make_pfadd(self):
        many = self._random.choice([0, 1, 3, 50])
        spread = self._random.choice([20, 100_000])
        return [self._case(b"PFADD"), self._log_key(),
                *(b"%d" % self._random.randrange(spread) for _ in range(many))], exactly

    def make_pfcount(self):
        keys = [self._log_key() for _ in range(self._random.randint(1, 3))]
        return [b"PFCOUNT", *keys, *self._maybe(self._key())], exactly

    def make_pfmerge(self):
        return [b"PFMERGE", *(self._log_key() for _ in range(self._random.randint(1, 3))),
                *self._maybe(self._key())], some_error

    def make_log_as_string(self):
        key = self._log_key()
        return self._random.choice([
            ([b"TYPE", key], exactly),
            ([b"DEL", key], exactly),
            ([b"INCR", key], exactly),
            ([b"HGET", key, b"f"], exactly),
            ([b"PERSIST", key], exactly),
            ([b"PEXPIRE", key, b"10000000"], exactly),
            ([b"RENAME", key, self._log_key()], exactly),
            ([b"COPY", key, self._log_key(), b"REPLACE"], exactly),
            ([b"GET", key], registers),
        ])
