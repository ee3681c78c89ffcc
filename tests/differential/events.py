"""The keyspace events that random commands come to."""

MARK = b"mark of the events"
CLASSES = b"EA"
# Each key of these is a request of its own. They run side by side, so only each key's events have an order.
OF_INDEPENDENT_KEYS = {b"DEL", b"UNLINK", b"MSET", b"MSETNX", b"XREADGROUP"}


class Events:
    """Stands in for a Server: its replies are the events of each command, as `listener` hears them."""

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
        if words[0].upper() in OF_INDEPENDENT_KEYS:
            events.sort(key=lambda event: event[1])
        # One text, which no way of comparing replies sorts.
        return (b"+", b", ".join(b" ".join(event) for event in events))
