"""Job queues behind haproxy. The node that producer and worker are connected to is killed midway.

A producer prints 'queued N', or 'unsure N' after an error; a job prints 'done N'.
"""

import sys

from harness.placement import Placement
from harness.wait import wait_until
from program_case import APPS, TIMEOUT_S, ProgramCase

DONE_BEFORE_THE_KILL = 10


class QueuesTest(ProgramCase):
    def assert_jobs_are_done(self, worker, producer, lost_max, twice_max, supervised=False):
        """supervised: a worker that ends after the kill is started again, as systemd would."""
        def finished():
            if supervised and not worker.alive():
                print("the worker ended and is started again", flush=True)
                worker.start()
            done = set(worker.reported("done"))
            return max(queued) in done and len(queued - done) <= lost_max

        with self.logs_on_timeout(worker, producer):
            wait_until(lambda: len(worker.reported("done")) >= DONE_BEFORE_THE_KILL or not producer.alive()
                       or "TRYAGAIN" in worker.log(), TIMEOUT_S, "the first jobs are done")
            self.assertNotIn("TRYAGAIN", worker.log())
            self.assertEqual(producer.reported("unsure"), [], producer.log()[-3000:])
            self.kill_node_midway(producer)
            self.assert_exits_cleanly(producer)
            queued, unsure = set(producer.reported("queued")), set(producer.reported("unsure"))
            self.assertGreater(max(queued), max(unsure, default=0), "the producer has recovered")
            wait_until(finished, TIMEOUT_S, f"all jobs but {lost_max} are done")
        done = worker.reported("done")
        twice = len(done) - len(set(done))
        print(f"{len(queued)} jobs, {len(queued - set(done))} lost, {twice} done twice, "
              f"{len(unsure)} errors at the producer", flush=True)
        self.assertLessEqual(twice, twice_max)
        self.assertLessEqual(set(done), queued | unsure)

    def test_celery(self):
        self.need_python("celery")
        self.start_behind_proxy("celery")
        worker = self.start(sys.executable, "-m", "celery", "-A", "celery_jobs", "worker", "-c", 1,
                            "--prefetch-multiplier", 1, "-l", "INFO")
        worker.wait_for_log("ready.", TIMEOUT_S)
        # The interrupted BRPOP may lose a job. A producer retry and a lost acknowledgement may each
        # duplicate one.
        self.assert_jobs_are_done(worker, self.start_app("celery_jobs.py"), lost_max=1, twice_max=2)
        self.assert_exits_cleanly(self.start_app("celery_jobs.py", *worker.reported("done")))

    def test_sidekiq(self):
        self.need_ruby("sidekiq")
        self.start_behind_proxy("queue:default")
        self.run_sidekiq()

    def test_sidekiq_with_sentinel(self):
        self.need_ruby("sidekiq")
        self.start_as_sentinels()
        self.run_sidekiq()

    def run_sidekiq(self):
        worker = self.start("sidekiq", "-r", APPS / "sidekiq_jobs.rb", "-c", 1)
        worker.wait_for_log("working", TIMEOUT_S)
        # The interrupted BRPOP may lose a job, and a retry by redis-rb may duplicate one.
        self.assert_jobs_are_done(worker, self.start_app("sidekiq_jobs.rb"), lost_max=1, twice_max=1)
        self.assert_exits_cleanly(self.start_app("sidekiq_jobs.rb", "later"))
        worker.wait_for_log("the scheduled job was retried", TIMEOUT_S)

    def test_rq(self):
        self.need_python("rq")
        self.start_behind_proxy("rq:queue:default")
        worker = self.start_app("rq_jobs.py", "work")
        worker.wait_for_log("Listening on", TIMEOUT_S)
        # A job that the worker had popped but not started may be lost.
        self.assert_jobs_are_done(worker, self.start_app("rq_jobs.py", "produce"), lost_max=1,
                                  twice_max=0, supervised=True)
        self.assert_exits_cleanly(self.start_app("rq_jobs.py", "depend"))

    def run_bullmq(self, prefix, together):
        self.need_npm()
        self.start_behind_proxy(f"{prefix}:mail:wait", together)
        worker = self.start_app("bullmq_jobs.js", "work", prefix)
        worker.wait_for_log("working", TIMEOUT_S)
        # The active job may run twice if BullMQ considers it stalled.
        self.assert_jobs_are_done(worker, self.start_app("bullmq_jobs.js", "produce", prefix),
                                  lost_max=0, twice_max=1)
        self.assert_exits_cleanly(self.start_app("bullmq_jobs.js", "later", prefix))

    def test_bullmq_with_default_settings(self):
        self.run_bullmq("bull", None)

    def test_bullmq_with_a_hash_tag(self):
        self.run_bullmq("{bull}", None)

    def test_bullmq_together(self):
        self.run_bullmq("bull", ("bull:*", 2))

    def run_bullmq_on_all_nodes(self, prefix, jobs):
        self.need_npm()
        self.environment["REDIS_URLS"] = ",".join(self.start_nodes())
        self.assert_exits_cleanly(self.start_app("bullmq_jobs.js", "spread", prefix, jobs))
        self.assert_no_error_replies()

    def assert_no_error_replies(self):
        for number in range(3):
            errors = self.client(number).info("errorstats")
            for kind in ("TRYAGAIN", "NOQUORUM", "NOREPLICAS"):
                self.assertNotIn(f"errorstat_{kind}", errors)

    def test_bullmq_on_all_nodes_counts_no_errors(self):
        self.run_bullmq_on_all_nodes("bull", 600)

    def test_tagged_bullmq_on_all_nodes_counts_no_errors(self):
        self.run_bullmq_on_all_nodes("{bull}", 4000)

    def test_bullmq_does_not_notice_a_joining_node(self):
        if self.on_redis:
            self.skipTest("a single Redis has no nodes to add")
        self.need_npm()
        self.environment["REDIS_URLS"] = ",".join(self.start_nodes(workers=1))
        program = self.start_app("bullmq_jobs.js", "spread", "bull")

        def wait_for_more_jobs():
            goal = len(program.reported("done")) + 500
            wait_until(lambda: len(program.reported("done")) >= goal or not program.alive(), TIMEOUT_S, "more jobs are done")

        with self.logs_on_timeout(program):
            wait_for_more_jobs()
            self.cluster.add_node().start()
            self.cluster.settle()
            wait_until(lambda: len(set(Placement(self.cluster).groups)) == 4
                       and not self.client(0).execute_command("RING", "TRANSFERS"), TIMEOUT_S, "the node has its partitions")
            wait_for_more_jobs()
        program.notify("enough")
        self.assert_exits_cleanly(program)
        self.assert_no_error_replies()

    def test_bullmq_with_a_backlog(self):
        self.need_npm()
        self.start_behind_proxy()
        for prefix in ("{bull}", "bull"):
            program = self.start_app("bullmq_jobs.js", "backlog", prefix)
            for phase in ("drained", "cleaned", "obliterated", "delayed"):
                program.wait_for_log(phase, TIMEOUT_S)
            self.assert_exits_cleanly(program)

    def test_bullmq_with_a_backlog_of_50000_beside_a_producer(self):
        self.need_npm()
        self.start_behind_proxy("{bull}")
        program = self.start_app("bullmq_jobs.js", "crowded", "{bull}")
        with self.logs_on_timeout(program):
            for count in range(5000, 50001, 5000):  # a script for each job: minutes in all
                program.wait_for_log(f"for {count} jobs", TIMEOUT_S)
        self.assert_exits_cleanly(program)
        print(program.log(), end="", flush=True)

    def test_bullmq_worker_is_not_starved_by_a_busy_producer(self):
        self.need_npm()
        self.start_behind_proxy()
        worker = self.start_app("bullmq_jobs.js", "work", "bull")
        worker.wait_for_log("working", TIMEOUT_S)
        producer = self.start_app("bullmq_jobs.js", "produce", "bull")
        producer.wait_for_log("queued 500", TIMEOUT_S)
        done, queued = len(worker.reported("done")), len(producer.reported("queued"))
        print(f"{done} jobs done while {queued} were queued", flush=True)
        self.assertNotIn("TRYAGAIN", worker.log())
        self.assertGreaterEqual(done, queued / 10)
