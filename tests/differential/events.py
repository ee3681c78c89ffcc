"""Collects the keyspace events that random commands produce."""

MARK = b"mark of the events"
CLASSES = b"EA"
# Events are ordered only for one key (docs/guarantees.md), and these commands may write their keys in another order
# than Redis does. SMOVE adds the member before it removes it, because only adding can fail.
ORDERED_PER_KEY = {b"DEL", b"UNLINK", b"MSET", b"MSETNX", b"SMOVE", b"XREADGROUP"}


class Events:
    """Wraps a Server and returns each command's events, as received by `listener`, instead of its
    reply.
    """

    def __init__(self, server, listener):
        self._server = server
        self._listener = listener
        listener.ask([[b"CONFIG", b"SET", b"notify-keyspace-events", CLASSES], [b"PSUBSCRIBE", b"__keyevent@*"]])

    def ask(self, commands):
        return [self._events_of(words) for words in commands]

    def _events_of(self, words):
        self._server.ask([words])
        self._server.ask([[b"SET", MARK, b""]])
        events = []
        while True:
            _, (_, _, (_, channel), (_, key)) = self._listener.read()
            if key == MARK and channel.endswith(b":set"):
                break
            if key != MARK:
                events.append((channel, key))
        if words[0].upper() in ORDERED_PER_KEY:
            events.sort(key=lambda event: event[1])
        if words[0] == b"MSETEX":  # Redis 8 sends "expire" before "set", although it does not for SET.
            events.sort()
        # Join the events into one string, so that reply normalization cannot reorder them.
        return (b"+", b", ".join(b" ".join(event) for event in events))
