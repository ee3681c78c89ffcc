"""The console's shell and its Overview, Ring and Changes views, in a real browser."""

import redis

from harness.browser import PHONE, TIMEOUT_S, BrowserTest, enable_console
from harness.cluster import redis_cli
from harness.wait import wait_until

NOTICE_S = 5
CHANGE_TIMEOUT_S = 120
DIRECTIVES = {"ring-partitions": 16, "durability": "async", "request-timeout-ms": 5000}
VIEWS = ("Overview", "Ring", "Keys", "Load", "Changes")


def card(title):
    return f'section[aria-label="{title}"]'


def write_keys(node, count, size=100):
    with redis.Redis(port=node.port) as client:
        for number in range(count):
            client.execute_command("DPUT", f"key:{number}", "", "v" * size)


def start_waiting_node(cluster):
    node = enable_console(cluster.add_node({"auto-join": "no"}))
    node.start()
    return node


class ConsoleHealthTest(BrowserTest):
    def test_a_killed_node_shows_within_five_seconds_and_its_hints_collect_and_drain(self):
        first, _, third = self.start_cluster(3, DIRECTIVES).nodes
        page = self.browser
        page.open(first, "ring")
        page.wait_for_text("Yes", '[data-node="node-2"]')
        page.click("Overview")
        page.wait_for_text("3 of 3")

        third.kill()
        page.wait_for_text("node-3 is down", ".health-summary", NOTICE_S)
        self.assertRegex(page.text(".problem"), r"Effect on clients\n.+\nWhat to do\n.+")
        write_keys(first, 40)
        page.wait_for_text("For node-3")
        requests = "return Chart.getChart(document.querySelector('canvas'))?.data.datasets[0].data.some(({y}) => y > 0)"
        page.wait_for("canvas")
        wait_until(lambda: page.driver.execute_script(requests), TIMEOUT_S, "the writes are charted")

        page.click("Ring")
        page.wait_for_text("40 hints for node-3", card("Hints"))
        page.wait_for(".ring-hints")
        page.click("Why?", within='[data-node="node-2"]')
        page.wait_for_text("Not safe to stop.", card("node-2"))

        third.start()
        page.wait_for_text("No hints are waiting.", card("Hints"))
        page.wait_for_text("Safe to stop.", card("node-2"))

    def test_events_are_there_when_the_page_is_opened_afterwards(self):
        cluster = self.start_cluster(3, DIRECTIVES)
        first, second, third = cluster.nodes
        third.kill()
        cluster.wait_for_members(first, 2)
        cluster.start()
        for seconds in range(100, 112):
            redis_cli(second.port, "CONFIG", "SET", "timeout", seconds)
        page = self.browser
        page.open(first)
        page.wait_for_text("CONFIG SET timeout 111", card("Events"))
        self.assertNotIn("is down", page.text(card("Events")))
        page.click("Show older events")
        page.wait_for_text(f"Member node-3 at 127.0.0.1:{third.peer_port} is down", card("Events"))

    def test_a_banner_shows_while_the_serving_node_hangs_or_is_dead(self):
        node, = self.start_cluster(1, DIRECTIVES).nodes
        page = self.browser
        page.allow_errors("net::ERR_")
        page.open(node)
        page.wait_for_text("1 of 1")
        for fail, recover in ((node.pause, node.resume), (node.kill, node.start)):
            fail()
            page.wait_for_text("node-1, does not answer", ".connection-banner")
            self.assertIn("Health unknown", page.text(".page-header"))
            recover()
            wait_until(lambda: not page.texts(".connection-banner"), TIMEOUT_S, "the banner disappears")


class ConsoleChangesTest(BrowserTest):
    def commit(self):
        self.browser.click("Commit plan")
        self.browser.click("Commit now")

    def wait_for_completion(self, nodes):
        self.browser.wait_for_text(f"The change is complete. The cluster has {nodes} nodes.", timeout_s=CHANGE_TIMEOUT_S)

    def test_a_join_and_a_leave_are_planned_committed_and_watched_to_their_end(self):
        cluster = self.start_cluster(3, DIRECTIVES)
        first, page = cluster.nodes[0], self.browser
        write_keys(first, 100)
        new = start_waiting_node(cluster)
        page.open(first, "changes")
        page.click("Add node-4")
        page.wait_for_text("12 of 16", card("Review"))
        self.assertRegex(page.text(card("Review")), r"node-4\s+0\s+12\s")
        self.assertNotIn("node-4", redis_cli(first.port, "RING", "OWNERS"))

        new.pause()  # The transfers must not finish before the page has shown them.
        self.commit()
        page.wait_for_text("0 of 12 replicas", card("Progress"))
        new.resume()
        self.wait_for_completion(4)
        self.assertEqual(redis_cli(first.port, "RING", "OWNERS").count("node-4"), 12)

        page.click("Leave")
        page.choose("Node", "node-4")
        page.click("Add to plan")
        self.commit()
        self.wait_for_completion(3)
        self.assertEqual(new.wait_for_exit(), 0)

    def test_a_risky_plan_is_discarded_and_a_dead_node_is_replaced(self):
        cluster = self.start_cluster(3, DIRECTIVES)
        first, second, third = cluster.nodes
        page = self.browser
        page.open(first, "changes")
        self.assertEqual(redis_cli(second.port, "RING", "LEAVE", "node-1"), "OK")
        page.wait_for_text("only 2 nodes for 3 replicas")
        page.wait_for_text("node-1 serves this page and will exit")
        page.click("Commit plan")
        self.assertEqual(redis_cli(second.port, "RING", "LEAVE", "node-3"), "OK")
        page.wait_for_text("only 1 node for 3 replicas")
        self.assertNotIn("Commit now", page.text())
        page.click("Discard plan")
        page.wait_for_text("No changes are planned.")

        third.kill()
        cluster.wait_for_members(first, 2)
        start_waiting_node(cluster)
        page.open(first, "ring?node=node-3")
        page.click("plan its replacement")
        page.click("Add node-4")
        self.commit()
        self.wait_for_completion(3)
        self.assertNotIn("node-3", redis_cli(first.port, "RING", "OWNERS"))


class ConsoleShellTest(BrowserTest):
    def test_each_user_sees_only_the_permitted_views(self):
        node, = self.start_cluster(1, DIRECTIVES).nodes
        page = self.browser
        for rules in ("app on >a ~app:* +@read", "viewer on >v +ring|report", "default resetpass >d"):
            self.assertEqual(redis_cli(node.port, "ACL", "SETUSER", *rules.split()), "OK")
        page.allow_errors("status of 401")
        page.open(node)
        page.fill("Password", "wrong")
        page.press("ENTER")
        page.wait_for(".login [role=alert]")

        page.login("app", "a")
        page.wait_for_text("Keys", "h1")
        page.click("Ring")
        page.wait_for_text("You do not have permission to see the cluster.")
        self.assertNotIn("node-1", page.text())
        page.click("Log out")
        page.wait_for(".login")

        page.login("viewer", "v")
        page.click("Changes")
        page.fill("Peer address of the new node", "127.0.0.1:1")
        page.click("Add to plan")
        page.wait_for_text("You do not have permission", card("Plan"))
        page.allow_errors("status of 502")  # Deleting a user ends its requests in flight.
        redis_cli(node.port, "-a", "d", "ACL", "DELUSER", "viewer")
        page.wait_for_text("Your session has ended.")

    def test_the_page_works_by_keyboard_in_both_themes_and_on_a_phone(self):
        node, = self.start_cluster(1, DIRECTIVES).nodes
        page = self.browser
        page.open(node)
        self.assertEqual(page.press("TAB").text, "Skip to content")
        page.press("TAB", "TAB", "ENTER")
        page.wait_for(".ring-replicas")
        self.assertEqual(page.driver.switch_to.active_element.tag_name, "h1")
        page.fill("Partition", "7")
        page.press("ARROW_UP")
        page.wait_for_text("node-1", card("Partition 8"))

        def background():
            return page.wait_for(".sidebar").value_of_css_property("background-color")
        before = background()
        page.click("Dark theme")
        page.driver.refresh()
        self.assertNotEqual(background(), before)

        page.resize(*PHONE)
        for view in VIEWS:
            page.click(view, within="nav")
            page.wait_for_text(view, "h1")
            page.wait_for(".ui-card")
            self.assertLessEqual(page.driver.execute_script("return document.documentElement.scrollWidth"), PHONE[0], view)
