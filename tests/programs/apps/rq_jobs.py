"""rq: rq_jobs.py work | produce | batch | depend."""

import os
import sys

import redis
import rq
from harness.wait import wait_until
from rounds import produce, say

WAITING_MAX = 100  # the worker forks for each job, and would be left far behind


def double(number):
    say("done", number)
    return 2 * number


def main(role):
    queue = rq.Queue(connection=redis.Redis.from_url(os.environ["REDIS_URL"]))

    def enqueue(number):
        wait_until(lambda: os.path.exists("killed") or queue.count < WAITING_MAX, 60, "the count is below the limit")
        queue.enqueue("rq_jobs.double", number)

    if role == "work":
        rq.Worker([queue], connection=queue.connection).work()
    elif role == "produce":
        produce(enqueue, redis.RedisError)
    elif role == "batch":
        jobs = [queue.enqueue("rq_jobs.double", number) for number in range(10)]
        wait_until(lambda: all(job.is_finished or job.is_failed for job in jobs), 60, "all jobs have ended")
        assert [job.get_status() for job in jobs] == ["finished"] * 10
        assert [job.return_value() for job in jobs] == list(range(0, 20, 2))
    else:
        first = queue.enqueue("rq_jobs.double", 1)
        second = queue.enqueue("rq_jobs.double", 2, depends_on=first)
        wait_until(lambda: second.is_finished or first.is_failed, 60, "both jobs have ended")
        assert (first.return_value(), second.return_value()) == (2, 4), first.exc_info


if __name__ == "__main__":
    main(sys.argv[1])
