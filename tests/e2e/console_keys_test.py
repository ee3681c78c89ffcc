"""The console's Keys and Load views, in a browser."""

import redis
from harness.browser import PHONE, BrowserTest, console_cluster
from harness.clients import merge_counters
from harness.cluster import SECRET
from harness.wait import wait_until

HOSTILE = "<img src=x onerror=alert(1)></td><script>alert(2)</script>{{7*7}}\"'&key=#%41`x`"

# Runs the command in arguments[0] just before the page's next write.
BEFORE_NEXT_WRITE = """
    const original = window.fetch;
    window.fetch = async (url, request) => {
      if (request.body.includes('"DPUT"')) {
        window.fetch = original;
        await original(url, { ...request, body: JSON.stringify({ commands: [arguments[0]] }) });
      }
      return original(url, request);
    };"""


class KeysViewTest(BrowserTest):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.cluster = cls.enterClassContext(console_cluster(3, {
            "storage-engine": "memory", "ring-partitions": 16, "request-timeout-ms": 20000, "cluster-secret": SECRET}))
        cls.clients = [cls.enterClassContext(redis.Redis(port=port)) for port in cls.cluster.ports]
        cls.client = cls.clients[0]

    def open(self, route):
        self.browser.open(self.cluster.nodes[0], route)

    def put_siblings(self, key, values, *options):
        """Each write reaches all replicas, so that the next gets a later timestamp even within a millisecond."""
        for client, value in zip(self.clients, values):
            client.execute_command("DPUT", key, "", value, *options, "W", 3)

    def versions(self, key, *options):
        return self.client.execute_command("DGET", key, *options)[1]

    def resolve(self):
        self.browser.click("Resolve")
        self.browser.wait_for_text("The value was saved.")

    def log_all_commands(self, client):
        client.config_set("slowlog-log-slower-than", 0)
        self.addCleanup(client.config_set, "slowlog-log-slower-than", 10000)

    def test_choosing_a_sibling_keeps_its_bytes_and_expiry_time(self):
        browser, chosen = self.browser, b"apples\r\n\\x41" + bytes(range(256)) * 100
        self.put_siblings("cart:7", [chosen, "pears"], "EX", 3600)
        self.client.pexpireat("cart:7", 4102444800123)
        self.open("keys")
        browser.fill("Key name or pattern", "cart:7\n")
        browser.wait_for_text("2 versions, because neither writer had seen")
        browser.click("Keep this version", within=".version:has(.hex)")
        self.resolve()
        self.assertEqual(self.versions("cart:7"), [chosen])
        self.assertEqual(self.client.pexpiretime("cart:7"), 4102444800123)

    def test_a_mergeable_counter_shows_what_each_writer_has_added(self):
        merge_counters(self.cluster.nodes, "views:*")
        self.client.set("views:1", 1000)
        self.client.incrby("views:1", 42)
        self.open("keys?key=views:1")
        self.browser.wait_for_text("Increments by site")
        self.assertIn("1042", self.browser.text())
        self.assertIn("42", self.browser.texts("td"))

    def test_editing_keeps_a_version_that_the_user_has_not_seen(self):
        browser = self.browser
        self.put_siblings("cart:8", ["apples", "pears"])
        browser.resize(*PHONE)
        self.open("keys?key=cart:8")
        browser.click("Edit")
        self.assertCountEqual(browser.texts(".version strong"), ["node-1", "node-2"])
        browser.fill("New value", "apples, pears")
        self.assertLessEqual(browser.driver.execute_script("return document.documentElement.scrollWidth"), PHONE[0])
        self.put_siblings("cart:8", ["plums"])
        self.resolve()
        self.assertIn("Another client wrote in the meantime", browser.text())
        self.assertCountEqual(self.versions("cart:8"), [b"apples, pears", b"plums"])

        browser.click("Edit")
        browser.fill("New value", "too late")
        self.client.delete("cart:8")
        browser.click("Resolve")
        browser.wait_for_text("Nothing was written.")
        self.assertEqual(self.versions("cart:8"), [])

    def test_resolving_does_not_add_the_default_ttl(self):
        self.put_siblings("lasting", ["a", "b"])
        self.client.execute_command("KEYSPACE", "SET", "lasting", "TTL", 600_000)
        self.open("keys?key=lasting")
        self.browser.click("Keep this version")
        self.resolve()
        self.assertEqual((len(self.versions("lasting")), self.client.ttl("lasting")), (1, -1))

    def log_in_as_editor(self, route):
        self.client.execute_command(*"ACL SETUSER editor reset on >pw ~* +@read +dput".split())
        self.open(route)
        self.browser.login("editor", "pw")

    def test_a_permanent_key_stays_permanent_for_a_user_without_transactions(self):
        self.client.set("plan:string", "old")
        self.client.zadd("plan:zset", {"f": 1})
        self.client.execute_command("KEYSPACE", "SET", "plan:*", "TTL", 600_000)
        self.log_in_as_editor("keys")
        for key, *field in (["plan:string"], ["plan:zset", "FIELD", "f"]):
            self.open(f"keys?key={key}" + ("&field=f" if field else ""))
            self.browser.wait_for_text(key, ".key-heading")
            self.browser.click("Edit")
            self.browser.fill("New value", "7")
            self.browser.click("Save")
            self.browser.wait_for_text("The value was saved.")
            self.assertEqual((self.versions(key, *field), self.client.ttl(key)), ([b"7"], -1))

    def test_a_field_keeps_its_ttl_or_is_not_written(self):
        self.put_siblings("visit", ["a", "b"], "FIELD", "token")
        self.client.execute_command("HEXPIREAT", "visit", 4102444800, "FIELDS", 1, "token")

        def stored():
            return (self.versions("visit", "FIELD", "token"), self.client.ttl("visit"),
                    self.client.execute_command("HEXPIRETIME", "visit", "FIELDS", 1, "token"))

        self.log_in_as_editor("keys?key=visit&field=token")
        self.browser.click("Keep this version")
        for missing in ("watch", "multi", "hpexpireat", "exec"):
            self.browser.click("Resolve")
            self.browser.wait_for_text(f"'{missing}'", ".resolve-form")
            self.assertEqual(stored(), ([b"a", b"b"], -1, [4102444800]))
            self.client.execute_command("ACL", "SETUSER", "editor", f"+{missing}")
        self.resolve()
        self.assertEqual(stored(), ([b"a"], -1, [4102444800]))

    def save_just_after(self, change, route, outcome):
        self.open("keys")
        self.open(f"keys?key={change[1]}{route}")
        self.browser.wait_for_text(change[1], ".key-heading")
        self.browser.click("Edit")
        self.browser.fill("New value", change[0])
        self.browser.driver.execute_script(BEFORE_NEXT_WRITE, change)
        self.browser.click("Save")
        self.browser.wait_for_text(outcome)

    def test_a_write_does_not_undo_a_change_of_the_ttl(self):
        early, late, field = 4102444800, 4102444900, ["FIELDS", 1, "f"]
        self.client.set("race:new", "old")
        self.save_just_after(["EXPIREAT", "race:new", late], "", "The value was saved.")
        self.assertEqual((self.client.get("race:new"), self.client.expiretime("race:new")), (b"EXPIREAT", late))

        self.client.set("race:old", "old", exat=early)
        for change, expected in ((["EXPIREAT", "race:old", late], late), (["PERSIST", "race:old"], -1)):
            self.save_just_after(change, "", "Another client changed this key just now.")
            self.assertEqual((self.versions("race:old"), self.client.expiretime("race:old")), ([b"old"], expected))

        self.client.hset("race:hash", "f", "old")
        self.client.execute_command("KEYSPACE", "SET", "race:hash", "TTL", 600_000)
        for change, expected in ((["HEXPIREAT", "race:hash", late, *field], late), (["HPERSIST", "race:hash", *field], -1)):
            self.save_just_after(change, "&field=f", "Another client changed this key just now.")
            self.browser.click("Save")
            self.browser.wait_for_text("The value was saved.")
            self.assertEqual(self.versions("race:hash", "FIELD", "f"), [change[0].encode()])
            self.assertEqual(self.client.execute_command("HEXPIRETIME", "race:hash", *field), [expected])
        self.assertEqual(self.client.ttl("race:hash"), -1)

    def test_keeping_a_permanent_version_does_not_remove_the_ttl_of_an_unseen_one(self):
        def expiring():
            return [(value, ttl > 0) for value, _, _, ttl in self.versions("lease", "WITHMETA")]

        self.put_siblings("lease", ["a"])
        self.client.execute_command("KEYSPACE", "SET", "lease", "TTL", 600_000)
        self.put_siblings("lease", ["b"])
        self.open("keys?key=lease")
        self.browser.click("Keep this version")
        self.put_siblings("lease", ["c"])
        self.browser.click("Resolve")
        self.browser.wait_for_text("Nothing was written.")
        self.assertEqual(expiring(), [(b"a", False), (b"b", True), (b"c", True)])
        self.browser.click("Cancel")
        self.browser.click("Refresh")
        self.browser.wait_for_text("3 versions")
        self.browser.click("Keep this version")
        self.resolve()
        self.assertEqual(expiring(), [(b"a", False)])

    def test_siblings_of_a_field_are_resolved(self):
        self.client.hset("cart:9", "bread", 1)
        self.put_siblings("cart:9", [2, 3], "FIELD", "milk")
        self.client.expireat("cart:9", 4102444800)
        self.open("keys?key=cart:9")
        self.browser.click("milk", within=".ui-notice")
        self.browser.click("Keep this version")
        self.resolve()
        self.assertEqual(self.client.hgetall("cart:9"), {b"bread": b"1", b"milk": b"2"})
        self.assertEqual(self.versions("cart:9", "FIELD", "milk"), [b"2"])
        self.assertEqual(self.client.expiretime("cart:9"), 4102444800)

    def test_keys_are_filtered_by_pattern_type_and_database(self):
        browser = self.browser
        with redis.Redis(port=self.cluster.ports[0], db=3) as client:
            client.mset({f"{{user}}:{number}": 1 for number in range(70)})
            client.sadd(b"set\xff\x00", "inside")
        self.open("keys")
        browser.choose("Database", "Database 3")
        browser.wait_for_text("50 keys so far")
        browser.click("Scan more")
        browser.wait_for_text("71 keys")
        browser.fill("Key name or pattern", "*:1?\n")
        browser.wait_for_text("10 keys")
        browser.fill("Key name or pattern", "")
        browser.choose("Type", "Set")
        browser.wait_for_text("1 key")
        browser.click(r'"set\xff\x00"')
        browser.wait_for_text("inside", ".collection")

    def test_only_keys_with_siblings_are_listed(self):
        browser = self.browser
        self.client.mset({f"basket:{number}": 1 for number in range(120)})
        self.client.hset("basket:agreed", "milk", 1)
        self.put_siblings("basket:string", ["a", "b"])
        self.put_siblings("basket:hash", [2, 3], "FIELD", "milk")
        self.open("keys?match=basket:")
        browser.wait_for(".key-search [type=checkbox]").click()
        browser.wait_for_text("2 keys", ".key-list header")
        browser.click("basket:string")
        browser.wait_for_text("2 versions")
        self.assertCountEqual(browser.texts(".key-link"), ["basket:hash", "basket:string"])

    def test_a_hash_shows_the_ttls_of_its_fields(self):
        browser = self.browser
        self.client.hset("login", mapping={"name": "Ada", b"token\xff": "abc"})
        self.open("keys?key=login")
        browser.wait_for_text("Ada", ".collection")
        self.assertEqual(len(browser.texts(".collection th")), 2)
        self.client.execute_command("HEXPIRE", "login", 51 * 3600 + 1800, "FIELDS", 1, b"token\xff")
        browser.click("Refresh")
        browser.wait_for("[data-column=Expires]")
        self.assertEqual(dict(zip(browser.texts("[data-column=Value]"), browser.texts("[data-column=Expires]"))),
                         {"Ada": "Never", "abc": "In 2 d 3 h"})

    def test_a_stream_shows_its_groups_and_their_consumers(self):
        browser, consumers = self.browser, "section[aria-label='Consumers of billing'] td:not(:last-child)"
        for number in range(1, 9):
            self.client.xadd("orders", {"item": number}, f"{number}-0")
        self.client.xgroup_create("orders", "audit", "4-0")
        self.client.xgroup_create("orders", "billing", 0)
        self.client.xreadgroup("billing", HOSTILE, {"orders": ">"}, count=1)
        self.client.xreadgroup("billing", "worker", {"orders": ">"}, count=2)
        self.open("keys?key=orders")
        browser.click("billing")
        self.assertEqual(browser.texts("section[aria-label='Consumer groups'] td"),
                         ["audit", "0", "0", "Unknown", "4-0", "billing", "2", "3", "5", "3-0"])
        browser.wait_for(consumers)
        self.assertEqual(browser.texts(consumers), [HOSTILE, "1", "worker", "2"])
        self.client.xack("orders", "billing", "2-0", "3-0")
        browser.click("Refresh")
        browser.wait_for_text("worker\n0", consumers)

    def fill_collections(self, prefix, items):
        """Stores the items in one key of each type, and returns the keys with the column that shows them."""
        with self.client.pipeline(transaction=False) as pipe:
            pipe.hset(prefix + "hash", mapping={item: item for item in items})
            pipe.sadd(prefix + "set", *items)
            pipe.zadd(prefix + "zset", dict.fromkeys(items, 1.5))
            pipe.rpush(prefix + "list", *items)
            for item in items:
                pipe.xadd(prefix + "stream", {item: item})
            pipe.execute()
        columns = {"hash": "Value", "set": "Member", "zset": "Member", "list": "Element", "stream": "Fields"}
        return {prefix + kind: f"[data-column={column}] .data-text:last-child" for kind, column in columns.items()}

    def test_every_collection_pages(self):
        browser, items = self.browser, [f"item-{number:070}" for number in range(150)]
        for key, cells in self.fill_collections("paged:", items).items():
            self.open(f"keys?key={key}")
            browser.wait_for_text(key, ".key-heading")
            browser.wait_for_text("Page 1")
            pages = [browser.texts(cells)]
            while "Next" in browser.texts("button:enabled"):
                browser.click("Next")
                browser.wait_for_text(f"Page {len(pages) + 1}")
                pages.append(browser.texts(cells))
            self.assertCountEqual(sum(pages, []), items, key)
            browser.click("Previous")
            browser.wait_for_text(f"Page {len(pages) - 1}")
            self.assertEqual(browser.texts(cells), pages[-2], key)

    def test_huge_values_page_without_splitting_characters(self):
        browser, value = self.browser, "€" * 2_000_000 + "end"
        self.client.set("huge:string", value)
        self.client.hset("huge:hash", "text", value)
        self.open("keys?key=huge:string")
        first = browser.wait_for(".version pre").text
        browser.click("Next")
        browser.wait_for_text("Bytes 16,385")
        self.assertEqual(first + browser.text(".version pre"), "€" * (2 * 16384 // 3 + 1))
        self.open("keys?key=huge:hash")
        browser.wait_for_text("Start of 5.72 MiB")
        browser.fill("Field", "text\n")
        browser.fill("Page", "367\n")
        browser.wait_for_text("€end", ".version pre")

    def test_hostile_names_and_values_are_text(self):
        browser = self.browser

        def assert_shown(css):
            browser.wait_for_text("<img src=x onerror=alert(1)></td><script>alert(2)</script>{{7*7}}", css)
            self.assertEqual(browser.texts("main img, main script"), [])

        collections = self.fill_collections(HOSTILE, [HOSTILE, "__proto__", "$error"])
        self.open("keys?match=%3cimg")
        for key, cells in collections.items():
            browser.click(key)
            browser.wait_for_text(key, ".key-heading")
            assert_shown(cells)
        self.log_all_commands(self.clients[1])
        self.put_siblings(HOSTILE, [HOSTILE * 1000, HOSTILE])
        self.client.mget([HOSTILE] * 200)
        browser.click("Load")
        browser.choose("Rows", "100 rows")
        for card in ("Hot keys", "Large keys", "Slow log"):
            assert_shown(f"section[aria-label='{card}']")
        browser.click(HOSTILE)
        assert_shown(".version pre")

    def test_a_restricted_user_neither_sees_nor_changes_other_keys(self):
        browser = self.browser
        self.client.execute_command("ACL", "SETUSER", "app", "on", ">pw", "+@all", "%R~shared:*", "~app:*")
        self.log_all_commands(self.clients[1])
        for key in ("app:1", "shared:1", "secret:1"):
            self.put_siblings(key, ["a" * 50_000, "b"])
            self.client.mget([key] * 200)
        self.open("keys")
        browser.login("app", "pw")
        wait_until(lambda: browser.texts(".key-link") == ["app:1", "shared:1"], 30, "only readable keys are listed")
        browser.click("shared:1")
        browser.click("Keep this version")
        browser.click("Resolve")
        browser.wait_for_text("You do not have permission", ".resolve-form")
        self.assertEqual(len(self.versions("shared:1")), 2)

        self.open("keys?key=secret:1")
        browser.wait_for_text("You do not have permission", ".key-details > .ui-notice")
        self.assertEqual(browser.texts(".version"), [])
        self.client.mget(["app:1", "secret:1"] * 200)
        browser.click("Load")
        for card in ("Hot keys", "Large keys", "Slow log"):
            browser.wait_for_text("app:1", f"section[aria-label='{card}']")
        self.assertNotIn("secret", browser.driver.page_source)

    def test_a_user_who_may_only_get_can_open_a_key_by_name(self):
        self.client.execute_command("ACL", "SETUSER", "reader", "on", ">pw", "+get", "~doc")
        self.client.set("doc", '{"id":12345678901234567890,"text":"a, b"}')
        self.open("keys")
        self.browser.login("reader", "pw")
        self.browser.fill("Key name or pattern", "doc\n")
        self.browser.wait_for_text('{\n  "id": 12345678901234567890,\n  "text": "a, b"\n}', ".version pre")
