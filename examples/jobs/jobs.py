"""A job queue that loses nothing when workers or nodes die.

    python3 jobs.py --nodes 127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003
"""

import argparse
import itertools
import secrets
import sys
import threading
import time

import redis

ALIVE_S = 3
TIMEOUT_S = 60
TRANSIENT_ERRORS = ("NOQUORUM", "NOREPLICAS", "TRYAGAIN")


class Queue:
    """A client of the job queue. Each thread needs its own instance."""

    def __init__(self, nodes, name):
        self._nodes = itertools.cycle(nodes)
        self._node = next(self._nodes)
        self._key = "{" + name + "}"

    def put(self, job):
        self._execute("LPUSH", self._key, job)

    def take(self, worker):
        """Returns a job, or None after a second. The job stays in the worker's list until finish()."""
        self._execute("SET", f"{self._key}:alive:{worker}", 1, "EX", ALIVE_S)
        self._execute("SADD", f"{self._key}:workers", worker)
        # A move whose reply was lost has left its job in the worker's list.
        return (self._execute("LINDEX", self._list_of(worker), -1)
                or self._execute("BLMOVE", self._key, self._list_of(worker), "RIGHT", "LEFT", 1))

    def finish(self, worker, job):
        self._execute("LREM", self._list_of(worker), 1, job)

    def rescue(self):
        """Puts back the jobs of dead workers, and returns how many."""
        count = 0
        for worker in self._execute("SMEMBERS", f"{self._key}:workers"):
            if not self._execute("EXISTS", f"{self._key}:alive:{worker}"):
                while self._execute("LMOVE", self._list_of(worker), self._key, "LEFT", "RIGHT"):
                    count += 1
        return count

    def _list_of(self, worker):
        return f"{self._key}:taken:{worker}"

    def _execute(self, *words):
        deadline = time.monotonic() + TIMEOUT_S
        while time.monotonic() < deadline:
            try:
                return self._node.execute_command(*words)
            except (redis.ConnectionError, redis.TimeoutError):
                pass
            except redis.ResponseError as error:
                if not str(error).startswith(TRANSIENT_ERRORS):
                    raise
            self._node = next(self._nodes)
            time.sleep(0.05)
        raise TimeoutError(f"no node has answered {words[0]}")


def work(queue, worker, done):
    while True:
        if job := queue.take(worker):
            done.add(job)  # A real worker would process the job here.
            queue.finish(worker, job)


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--nodes", default="127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003")
    parser.add_argument("--rounds", type=int, default=10000, help="how many jobs")
    options = parser.parse_args()
    nodes = [redis.Redis.from_url(f"redis://{address}", socket_timeout=5, decode_responses=True)
             for address in options.nodes.split(",")]
    name, done, rescued = f"jobs:{secrets.token_hex(4)}", set(), 0
    queue = Queue(nodes, name)

    queue.put("job-1")
    queue.take("unlucky")  # Simulates a worker that dies while it holds a job.
    for number in range(3):
        own = Queue(nodes[number:] + nodes[:number], name)
        threading.Thread(target=work, args=(own, f"worker-{number}", done), daemon=True).start()
    for number in range(2, options.rounds + 1):
        queue.put(f"job-{number}")
        if number % 500 == 0:
            print(f"round {number}", flush=True)

    deadline = time.monotonic() + TIMEOUT_S
    while len(done) < options.rounds:
        if time.monotonic() > deadline:
            return f"{options.rounds - len(done)} jobs are not done"
        rescued += queue.rescue()
        time.sleep(0.5)
    print(f"{len(done)} jobs, all done, {rescued} taken back from a dead worker")
    return 0


if __name__ == "__main__":
    sys.exit(main())
