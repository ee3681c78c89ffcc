"""Three threads compete for a redis-py Lock."""

import concurrent.futures
import os
import threading

import redis
from rounds import rounds, say

HOLDERS = 3
client = redis.Redis.from_url(os.environ["REDIS_URL"])
inside = threading.Lock()


def hold():
    lock = client.lock("lock", timeout=10, sleep=0.02, blocking_timeout=60)
    try:
        with lock:
            assert inside.acquire(blocking=False), "the lock has two holders"
            try:
                assert lock.owned() and lock.reacquire()
            finally:
                inside.release()
        return True
    except redis.ConnectionError:
        return False


with concurrent.futures.ThreadPoolExecutor(HOLDERS) as pool:
    turns = []
    for _ in rounds():
        turns += pool.map(lambda _: hold(), range(HOLDERS))
assert all(turns[-HOLDERS:]), "the holders have not recovered"
say(f"held {turns.count(True)} times, never by two; {turns.count(False)} broken connections")
