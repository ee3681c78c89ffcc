"""The checker of `./kindred endure transactions` accepts serial histories and reports each kind of anomaly."""

import itertools
import random
import unittest

from endure.serializability import ABORTED, UNKNOWN, Append, Read, Transaction, find_anomalies

X1, X2, Y1, Y2 = Append("x", 1), Append("x", 2), Append("y", 1), Append("y", 2)


def run(*operations, **fields):
    return Transaction(list(operations), **fields)


def has_serial_order(history, final):
    """Decides by trying every order."""
    def explains(order):
        lists = {key: [] for key in final}
        for operation in itertools.chain(*(transaction.operations for transaction in order)):
            if isinstance(operation, Append):
                lists[operation.key].append(operation.element)
            elif operation.elements != lists[operation.key]:
                return False
        return lists == final and all(b.ended >= a.began for a, b in itertools.combinations(order, 2))

    return any(map(explains, itertools.permutations(history)))


class SerializabilityCheckerTest(unittest.TestCase):
    def assert_finds(self, kind, *history, x=(), y=()):
        self.assertEqual(list(find_anomalies(history, {"x": list(x), "y": list(y)})), [kind] if kind else [])

    def test_an_unknown_outcome_may_commit_late_or_never(self):
        history = run(X1, Y1, outcome=UNKNOWN), run(Read("x", []), began=1, ended=2)
        self.assert_finds(None, *history)
        self.assert_finds(None, *history, x=[1], y=[1])
        self.assert_finds("partial commit", *history, x=[1])

    def test_wrong_writes(self):
        self.assert_finds("lost write", run(X1))
        self.assert_finds("aborted write", run(X1, outcome=ABORTED), x=[1])
        self.assert_finds("duplicate element", run(X1), x=[1, 1])
        self.assert_finds("element never written", x=[1])

    def test_wrong_reads(self):
        self.assert_finds("incompatible read", run(X1, outcome=ABORTED), run(Read("x", [1])))
        self.assert_finds("incompatible read", run(X1), run(X2), run(Read("x", [2])), x=[1, 2])

    def test_internal_inconsistencies(self):
        self.assert_finds("internal inconsistency", run(X1, Read("x", [])), x=[1])
        self.assert_finds("internal inconsistency", run(Read("x", [1]), X1), x=[1])
        self.assert_finds("internal inconsistency", run(X1, X2), x=[2, 1])

    def test_write_cycle(self):
        self.assert_finds("dependency cycle", run(X1, Y1), run(X2, Y2, outcome=UNKNOWN), x=[1, 2], y=[2, 1])

    def test_intermediate_read(self):
        self.assert_finds("dependency cycle", run(X1, X2), run(Read("x", [1])), x=[1, 2])

    def test_read_skew(self):
        self.assert_finds("dependency cycle", run(X1, Y1), run(Read("x", [1]), Read("y", [])), x=[1], y=[1])

    def test_write_skew(self):
        self.assert_finds("dependency cycle", run(Read("x", []), Y1), run(Read("y", []), X1), x=[1], y=[1])

    def test_stale_read(self):
        self.assert_finds("real-time cycle", run(X1, ended=1), run(ended=2), run(Read("x", []), began=3, ended=4), x=[1])

    def test_agrees_with_exhaustive_search_on_random_interleavings(self):
        generator, verdicts = random.Random(1), set()
        for _ in range(1000):
            history = [run(began=began, ended=began + 3) for began in generator.choices(range(6), k=4)]
            lists = {key: [] for key in "xyz"}
            for element, transaction in enumerate(generator.choices(history, k=8)):
                key = generator.choice("xyz")
                if generator.random() < 0.5:
                    lists[key].append(element)
                    transaction.operations.append(Append(key, element))
                else:
                    transaction.operations.append(Read(key, list(lists[key])))
            accepted = not find_anomalies(history, lists)
            self.assertEqual(accepted, has_serial_order(history, lists), history)
            verdicts.add(accepted)
        self.assertEqual(verdicts, {True, False})


if __name__ == "__main__":
    unittest.main()
