"""Reads a key through redis-py's client-side cache at one node while another node changes it."""

import sys

import redis
from redis.cache import CacheConfig

reader = redis.Redis.from_url(sys.argv[1], protocol=3, cache_config=CacheConfig())
writer = redis.Redis.from_url(sys.argv[2])
for value in (b"1", b"2", b"3"):
    writer.set("key", value)
    while reader.get("key") != value:
        reader.ping()  # The invalidation is on its way.
reads = reader.info("commandstats")["cmdstat_get"]["calls"]
assert all(reader.get("key") == b"3" for _ in range(100))
assert reader.info("commandstats")["cmdstat_get"]["calls"] < reads + 10, "the cache was not used"
