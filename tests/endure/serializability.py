"""Checks a history of list appends for strict serializability, as Elle does (Kingsbury and Alvaro, VLDB 2020).

Every appended element is unique, so the final lists reveal the order of the writes and the version that each read saw.
The history is serializable if the resulting graph of dependencies has no cycle.
"""

import bisect
import collections
import dataclasses
import graphlib
import itertools

COMMITTED, ABORTED, UNKNOWN = "committed", "aborted", "unknown"

Append = collections.namedtuple("Append", "key element")
Read = collections.namedtuple("Read", "key elements")


@dataclasses.dataclass(eq=False, slots=True)
class Transaction:
    """The reads of a transaction are checked only if its outcome is COMMITTED."""

    operations: list
    outcome: str = COMMITTED
    began: float = 0
    ended: float = 0
    label: str = ""

    def appends(self):
        return [operation for operation in self.operations if isinstance(operation, Append)]


def find_anomalies(history, final):
    """`final` maps every key to its list after the history. Returns the examples of each kind of anomaly found."""
    return _Checker(history, final).run()


class _Checker:
    def __init__(self, history, final):
        self._history, self._final = history, final
        self._committed = [transaction for transaction in history if transaction.outcome == COMMITTED]
        self._writers = {append: transaction for transaction in history for append in transaction.appends()}
        self._predecessors = collections.defaultdict(list)
        self._anomalies = collections.defaultdict(list)

    def run(self):
        self._check_writes()
        for transaction in self._committed:
            self._check_reads(transaction)
        if not self._report_cycle("dependency cycle"):
            self._add_real_time_order()
            self._report_cycle("real-time cycle")
        return dict(self._anomalies)

    def _order(self, earlier, later):
        if earlier is not None and later is not None and earlier is not later:
            self._predecessors[later].append(earlier)

    def _writer_at(self, key, position):
        elements = self._final[key]
        return self._writers.get((key, elements[position])) if 0 <= position < len(elements) else None

    def _check_writes(self):
        positions = {}
        for key, elements in self._final.items():
            for position, element in enumerate(elements):
                append = Append(key, element)
                if append not in self._writers:
                    self._anomalies["element never written"].append(append)
                if positions.setdefault(append, position) != position:
                    self._anomalies["duplicate element"].append(append)
                self._order(self._writer_at(key, position - 1), self._writer_at(key, position))
        for transaction in self._history:
            appends = transaction.appends()
            stored = [append for append in appends if append in positions]
            if transaction.outcome == ABORTED and stored:
                self._anomalies["aborted write"].append(transaction)
            elif transaction.outcome == COMMITTED and stored != appends:
                self._anomalies["lost write"].append(transaction)
            elif stored and stored != appends:
                self._anomalies["partial commit"].append(transaction)
            if any(a.key == b.key and positions[a] > positions[b] for a, b in itertools.combinations(stored, 2)):
                self._anomalies["internal inconsistency"].append(transaction)

    def _check_reads(self, transaction):
        appended = collections.defaultdict(list)
        for operation in transaction.operations:
            if isinstance(operation, Append):
                appended[operation.key].append(operation.element)
                continue
            key, elements = operation
            if elements != self._final[key][:len(elements)]:
                self._anomalies["incompatible read"].append((transaction, key, self._final[key]))
                continue
            if [element for element in elements if self._writers.get((key, element)) is transaction] != appended[key]:
                self._anomalies["internal inconsistency"].append(transaction)
            self._order(self._writer_at(key, len(elements) - 1), transaction)
            self._order(transaction, self._writer_at(key, len(elements)))

    def _add_real_time_order(self):
        """A chain of the reply times keeps the number of edges linear. An unknown outcome has no reply time."""
        times = sorted({transaction.ended for transaction in self._committed})
        for earlier, later in itertools.pairwise(times):
            self._order(earlier, later)
        for transaction in self._committed:
            self._order(transaction, transaction.ended)
        for transaction in self._history:
            if count := bisect.bisect_left(times, transaction.began):
                self._order(times[count - 1], transaction)

    def _report_cycle(self, kind):
        try:
            graphlib.TopologicalSorter(self._predecessors).prepare()
        except graphlib.CycleError as error:
            cycle = self._shortest_cycle_through(error.args[1][0])
            self._anomalies[kind].append([node for node in cycle if isinstance(node, Transaction)])
        return kind in self._anomalies

    def _shortest_cycle_through(self, start):
        successors, queue = {}, collections.deque([start])
        while start not in successors:
            node = queue.popleft()
            for predecessor in self._predecessors[node]:
                if predecessor not in successors:
                    successors[predecessor] = node
                    queue.append(predecessor)
        cycle = [start]
        while successors[cycle[-1]] != start:
            cycle.append(successors[cycle[-1]])
        return cycle
