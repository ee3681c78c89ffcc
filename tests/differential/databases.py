"""Random commands in several databases."""

from differential.commands import Commands, exactly
from differential.replies import in_order

NUMBERS = [b"0", b"1", b"15"] * 6 + [b"16", b"-1", b"x", b"9999999999"]


class DatabaseCommands(Commands):
    def _number(self):
        return self._random.choice(NUMBERS)

    def make_select(self):
        return [b"SELECT", self._number()], exactly

    def make_move_to_database(self):
        return [b"MOVE", self._key(), self._number()], exactly

    def make_copy_to_database(self):
        return [b"COPY", self._key(), self._key(), b"DB", self._number(),
                *self._random.choice([[], [b"REPLACE"]])], exactly

    def make_whole_database(self):
        """Makes a database-wide command. These are rare because they involve all nodes."""
        if self._random.random() < 0.7:
            return self.make_select()
        return self._random.choice([[b"KEYS", b"k*"], [b"KEYS", b"k*"], [b"FLUSHDB", b"SYNC"],
                                    [b"SWAPDB", self._number(), self._number()]]), in_order
