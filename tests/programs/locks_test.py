"""Locks and limits behind haproxy. The node that they are connected to is killed midway."""

from program_case import ProgramCase


class LocksTest(ProgramCase):
    def test_redis_py_lock(self):
        self.assert_outlives_its_node("redis_py_lock.py", "lock")

    def test_redlock(self):
        self.need_npm()
        self.assert_outlives_its_node("redlock_holders.js", "lock")

    def test_rate_limiter_flexible(self):
        self.need_npm()
        self.assert_outlives_its_node("rate_limiter.js", "wide:ada")
