"""A Redis replica as the source of a transfer."""

from harness import transferring
from harness.following import Import
from harness.transferring import address
from harness.wait import wait_until


class ReplicaSourceTest(transferring.TransferTest):
    def test_a_replica_without_its_primary_is_not_taken_for_complete(self):
        primary = self.start_redis()
        primary.run("SET k 1")
        replica = self.start_redis("--replicaof", "127.0.0.1", primary.port)

        def wait_for_link(status):
            wait_until(lambda: replica.client.info()["master_link_status"] == status, 30, f"the link is {status}")

        wait_for_link("up")
        self.ctl("export", self.folder / "dump.rdb", server=replica)
        tool = Import(self.folder, replica.port, self.node.port)
        self.addCleanup(tool.kill)
        tool.expect('"following"')
        primary.run("ACL SETUSER default -psync -sync", "CLIENT KILL TYPE replica", "SET missed 1")
        wait_for_link("down")
        self.assertIn("out of touch with its primary", tool.finish(code=1)["error"])
        copy = ("copy", address(replica), address(self.node))
        self.assertIn("out of touch with its primary", self.ctl(*copy, code=1))
        self.assertIn("done: 1 keys", self.ctl(*copy, "--partial"))
