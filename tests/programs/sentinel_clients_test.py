"""Clients that find their node through Sentinel. That node is killed midway."""

from program_case import ProgramCase


class SentinelClientsTest(ProgramCase):
    def assert_fails_over(self, library):
        self.need_npm()
        self.start_as_sentinels()
        program = self.start_app("sentinel_clients.js", library)
        self.kill_node_midway(program)
        self.assert_exits_cleanly(program)

    def test_ioredis_with_sentinel(self):
        self.assert_fails_over("ioredis")

    def test_node_redis_with_sentinel(self):
        self.assert_fails_over("node-redis")
