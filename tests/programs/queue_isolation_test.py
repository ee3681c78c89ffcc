"""Queue features that depend on isolation, with default key names and workers on several nodes."""

from program_case import ProgramCase


class BullmqTests:
    def test_bullmq_runs_each_delayed_job_once(self):
        self.run_bullmq("delayed")

    def test_bullmq_ignores_duplicate_job_ids(self):
        self.run_bullmq("duplicates")

    def test_bullmq_obeys_its_global_concurrency(self):
        self.run_bullmq("concurrency")


class HealthyTests(BullmqTests):
    def run_bullmq(self, scenario):
        self.need_npm()
        urls = self.start_nodes(self.NODES, self.WORKERS)
        self.assert_exits_cleanly(self.start_app("bullmq_isolation.js", scenario, *urls))

    def test_rq_jobs_succeed(self):
        self.need_python("rq")
        for url in (self.start_nodes(self.NODES, self.WORKERS) * 2)[:2]:
            self.environment["REDIS_URL"] = url
            self.start_app("rq_jobs.py", "work")
        self.assert_exits_cleanly(self.start_app("rq_jobs.py", "batch"))


class OneNode(HealthyTests, ProgramCase):
    NODES, WORKERS = 1, 1


class ThreeNodes(HealthyTests, ProgramCase):
    NODES, WORKERS = 3, 1


class FiveNodes(HealthyTests, ProgramCase):
    NODES, WORKERS = 5, 2


class FourWorkers(HealthyTests, ProgramCase):
    NODES, WORKERS = 3, 4


class NodeKilled(BullmqTests, ProgramCase):
    def run_bullmq(self, scenario):
        """The killed node leads partitions of the queue but has no clients, so BullMQ must notice nothing."""
        self.need_npm()
        self.start_nodes()
        self.put_leader_first("bull:isolation:wait")
        self.environment["AWAIT_KILL"] = 1
        program = self.start_app("bullmq_isolation.js", scenario, *self.urls()[1:])
        self.kill_node_midway(program)
        self.assert_exits_cleanly(program)
