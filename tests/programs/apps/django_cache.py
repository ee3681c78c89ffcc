"""Django's cache on database 1, beside another one with the same names on database 0."""

import os

import redis
from django.conf import settings
from django.core.cache import caches
from rounds import retried, rounds, say

settings.configure(CACHES={
    name: {"BACKEND": "django_redis.cache.RedisCache",
           "LOCATION": f"{os.environ['REDIS_URL']}/{database}"}
    for name, database in (("default", 1), ("other", 0))})
cache, other = caches["default"], caches["other"]


def fill(number):
    other.set(f"page-{number}", "other")
    assert cache.get_or_set(f"page-{number}", [number]) == [number]
    parts = {f"head-{number}": number, f"body-{number}": "text"}
    cache.set_many(parts)
    assert cache.get_many(parts) == parts


for count in rounds():
    retried(lambda: fill(count), redis.ConnectionError)
pages = {f"page-{number}": [number] for number in range(1, count + 1)}
assert cache.get_many(pages) == pages
assert cache.add("visits", 1) and not cache.add("visits", 7)
assert cache.incr("visits", 2) == 3 and other.get("visits") is None
assert cache.touch("visits", 3600) and cache.ttl("visits") > 3000
with cache.lock("lock"):
    assert not cache.lock("lock").acquire(blocking=False)
    assert not other.lock("lock").locked()
assert cache.delete_pattern("page-*") == count
assert len(cache.keys("*")) == 2 * count + 1
cache.clear()
assert cache.keys("*") == []
assert other.get_many(pages) == dict.fromkeys(pages, "other")
say(f"{count} pages, none lost; database 0 is untouched")
