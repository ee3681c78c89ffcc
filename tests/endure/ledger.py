"""Writers that record acknowledgements to track the valid values of each cell (a string key or a hash field)."""

import itertools
import threading

import redis

WRITERS = 6
STRINGS, COUNTERS, FIELDS = 12, 3, 50  # These counts are per writer.
HASH = "hash"  # All writers share this hash. From 256 fields on, each field is stored separately.
WHOLE_FIELDS = 260
PIPELINE_MAX = 8
TIMEOUT_S = 60
NOTHING = ()


def connect(node):
    return redis.Connection(port=node.port, socket_timeout=TIMEOUT_S)


def exchange(connection, commands):
    """Yields the replies to a pipeline as they come, errors among them."""
    connection.send_packed_command(connection.pack_commands(commands))
    for _ in commands:
        try:
            yield connection.read_response()
        except redis.ResponseError as error:
            yield error


def ask(node, *commands):
    connection = connect(node)
    try:
        return list(exchange(connection, commands))
    finally:
        connection.disconnect()


def is_quorum_error(reply, errors=("NOREPLICAS", "NOQUORUM")):
    """Returns whether the error reports too few nodes, which a machine stall can also cause."""
    return isinstance(reply, Exception) and str(reply).startswith(errors)


class String:
    """A string key with a single writer. Its value is a tuple of siblings."""

    WEIGHT, REMOVALS, SIZES = 4, 0.15, (10, 100, 3000)

    def __init__(self, key):
        self.name = self._key = key
        self.read = ("DGET", key)
        self._numbers = itertools.count(1)
        self._sent = NOTHING
        self.may_hold = {NOTHING}  # The last acknowledged value and all values sent since.
        self.ever_sent = {NOTHING}

    def write(self, chance, may_remove):
        """The next command."""
        is_removal = may_remove and chance.random() < self.REMOVALS
        value = f"{next(self._numbers)}:".encode() + chance.randbytes(chance.choice(self.SIZES))
        self._sent = NOTHING if is_removal else (value,)
        self.may_hold.add(self._sent)
        self.ever_sent.add(self._sent)
        return self._removal() if is_removal else self._put(value)

    def acknowledge(self, _reply):
        """Returns whether the reply can be right."""
        self.may_hold = {self._sent}
        return True

    def _put(self, value):
        return ("SET", self._key, value)

    def _removal(self):
        return ("DEL", self._key)


class Field(String):
    WEIGHT, REMOVALS, SIZES = 1, 0.05, (10, 100)

    def __init__(self, key, field):
        super().__init__(key)
        self._field = field
        self.name = f"{key}.{field}"
        self.read = ("DGET", key, "FIELD", field)

    def _put(self, value):
        return ("HSET", self._key, self._field, value)

    def _removal(self):
        return ("HDEL", self._key, self._field)


class WholeHash(String):
    """A large hash that is made by one command and deleted by another: its elements are written ahead of its head.
    One field stands for all, because an incomplete replica counts as corrupt."""

    WEIGHT, REMOVALS, SIZES = 3, 0.5, (10,)

    def __init__(self, key):
        super().__init__(key)
        self.read = ("DGET", key, "FIELD", 0)

    def _put(self, value):
        return ("HSET", self._key, *(word for field in range(WHOLE_FIELDS) for word in (field, value)))


class Counter:
    WEIGHT = 4

    def __init__(self, key):
        self.name = key
        self.read = ("DGET", key)
        self.may_hold = {NOTHING}
        self.ever_sent = {NOTHING}
        self._next = set()

    def write(self, _chance, _may_remove):
        self._next = {(b"%d" % (int(held[0]) + 1 if held else 1),) for held in self.may_hold}
        self.may_hold |= self._next
        self.ever_sent |= self._next
        return ("INCR", self.name)

    def acknowledge(self, reply):
        self.may_hold = {(b"%d" % reply,)}
        return self.may_hold <= self._next


def abbreviate(held):
    """Abbreviates values to their numbers for reports."""
    if isinstance(held, Exception):
        return str(held)
    return "+".join(value.partition(b":")[0].decode("ascii", "replace") for value in held) or "nothing"


class Ledger:
    """Tracks all keys and fields for the lifetime of a cluster."""

    def __init__(self):
        self.shares = [[WholeHash(f"whole:{writer}"),
                        *(String(f"string:{writer}:{number}") for number in range(STRINGS)),
                        *(Counter(f"counter:{writer}:{number}") for number in range(COUNTERS)),
                        *(Field(HASH, f"{writer}:{number}") for number in range(FIELDS))]
                       for writer in range(WRITERS)]
        self.cells = [cell for share in self.shares for cell in share]

    def fill(self, node, chance):
        replies = ask(node, *(cell.write(chance, False) for cell in self.cells))
        for cell, reply in zip(self.cells, replies):
            if isinstance(reply, Exception):
                raise reply
            cell.acknowledge(reply)

    def read(self, node, *options):
        """Reads each key or field through the node and returns its value or error."""
        replies = ask(node, *((*cell.read, *options) for cell in self.cells))
        return [reply if isinstance(reply, Exception) else tuple(reply[1]) for reply in replies]


class Load:
    """Runs each writer against one node until it is stopped or the node dies. A key or field is not
    written again after a failed write, which could still take effect later.
    """

    def __init__(self, ledger, nodes, chances):
        self.acknowledged = 0
        self.wrong_replies = []
        self._last_error = None
        self._changed = threading.Condition()
        self._is_over = False
        self._failed = set()
        self._writers = [threading.Thread(target=self._write, args=work, daemon=True)
                         for work in zip(ledger.shares, itertools.cycle(nodes), chances)]
        for writer in self._writers:
            writer.start()

    def wait_for(self, writes):
        """Waits until the given number of further writes is acknowledged."""
        with self._changed:
            wanted = self.acknowledged + writes
            if not self._changed.wait_for(lambda: self.acknowledged >= wanted, TIMEOUT_S):
                raise TimeoutError(f"writes are not acknowledged; the last error: {self._last_error}")

    def stop(self):
        self._is_over = True
        for writer in self._writers:
            writer.join()

    def _write(self, share, node, chance):
        connection = connect(node)
        weights = [cell.WEIGHT for cell in share]
        try:
            while not self._is_over:
                drawn = chance.choices(share, weights, k=chance.randint(1, PIPELINE_MAX))
                cells = [cell for cell in dict.fromkeys(drawn) if cell not in self._failed]
                commands = [cell.write(chance, True) for cell in cells]
                for reply, cell in zip(exchange(connection, commands), cells):
                    self._note(cell, reply)
        except redis.ConnectionError as error:
            self._last_error = error
        finally:
            connection.disconnect()

    def _note(self, cell, reply):
        if isinstance(reply, Exception):
            self._last_error = reply
            # NOREPLICAS means that nothing was written.
            if not is_quorum_error(reply, ("NOREPLICAS",)):
                self._failed.add(cell)
            return
        if not cell.acknowledge(reply):
            self.wrong_replies.append(f"{cell.name} was answered {reply}")
        with self._changed:
            self.acknowledged += 1
            self._changed.notify()
