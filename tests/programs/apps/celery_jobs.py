"""Celery's broker and results. Run alone, it queues jobs; given numbers, it checks their results."""

import os
import sys

import celery
import kombu.exceptions
import redis
from rounds import produce, say

app = celery.Celery(broker=os.environ["REDIS_URL"], backend=os.environ["REDIS_URL"])
# Jobs reserved on a broken connection are requeued after this time. The default is an hour.
app.conf.broker_transport_options = {"visibility_timeout": 10}


@app.task(name="double")
def double(number):
    say("done", number)
    return 2 * number


@app.task(name="total")
def total(numbers):
    return sum(numbers)


def check(numbers):
    broken = 0
    for number in set(numbers):
        result = app.AsyncResult(f"job-{number}").get(timeout=60, propagate=False)
        # If the connection breaks while Celery stores a result, it stores that error instead.
        if isinstance(result, redis.ConnectionError):
            broken += 1
        else:
            assert result == 2 * number, result
    assert broken <= 1
    assert celery.chord(double.s(number) for number in range(5))(total.s()).get(timeout=60) == 20
    # Putting a job back, as for a worker that stops or dies, is a WATCH over three keys.
    with app.connection() as connection, connection.SimpleQueue("aside") as queue:
        queue.put("job")
        queue.get(timeout=60).requeue()
        queue.get(timeout=60).ack()


if __name__ == "__main__":
    if sys.argv[1:]:
        check(map(int, sys.argv[1:]))
    else:
        produce(lambda number: double.apply_async([number], task_id=f"job-{number}"),
                (redis.RedisError, kombu.exceptions.OperationalError))
