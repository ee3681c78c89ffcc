"""The access pattern of Spring Session's indexed repository, with an application at each node.

A session is a hash that outlives an empty string, its marker. Every application learns of the
session's end by the marker's event, and then reads the hash to clean the user's index.
"""

import time

from harness.wait import wait_until
from program_case import TIMEOUT_S, ProgramCase

SESSION = "spring:session:sessions:"
MARKER = "spring:session:sessions:expires:"
CREATED = "spring:session:event:0:created:"
INDEX = "spring:session:index:PRINCIPAL_NAME_INDEX_NAME:"
EXPIRATIONS = "spring:session:expirations:"
GRACE_MS = 300_000
LONG_MS = 1_800_000
SHORT_MS = 1000
SESSIONS = 60


class Application:
    def __init__(self, client):
        self.client = client
        self.heard = []  # (event, session)
        self.heard_at = {}
        flags = client.config_get("notify-keyspace-events")["notify-keyspace-events"]
        client.config_set("notify-keyspace-events", flags + "Egx")
        self._events = client.pubsub()
        self._events.subscribe("__keyevent@0__:del", "__keyevent@0__:expired")
        self._events.psubscribe(CREATED + "*")
        for _ in range(3):
            assert self._events.get_message(timeout=TIMEOUT_S)["type"].endswith("subscribe")

    def create(self, session, user):
        self.client.hset(SESSION + session, mapping={"creationTime": time.time(), "user": user})
        self.client.sadd(INDEX + user, session)
        self.client.publish(CREATED + session, user)
        self.touch(session, LONG_MS)

    def touch(self, session, ttl_ms):
        self.client.hset(SESSION + session, "maxInactiveInterval", ttl_ms // 1000)
        minute = EXPIRATIONS + str(int(time.time() + ttl_ms / 1000) // 60 + 1)
        self.client.sadd(minute, "expires:" + session)
        self.client.pexpire(minute, ttl_ms + GRACE_MS)
        self.client.pexpire(SESSION + session, ttl_ms + GRACE_MS)
        self.client.append(MARKER + session, "")
        self.client.pexpire(MARKER + session, ttl_ms)

    def change_id(self, old, new):
        for prefix in (SESSION, MARKER):
            self.client.rename(prefix + old, prefix + new)
        index = INDEX + self.client.hget(SESSION + new, "user")
        self.client.srem(index, old)
        self.client.sadd(index, new)

    def log_out(self, session):
        self.client.delete(MARKER + session)

    def listen(self):
        while message := self._events.get_message():
            last = message["channel"].rpartition(":")[2]
            if message["channel"].startswith(CREATED):
                self.heard.append(("created", last))
            elif message["data"].startswith(MARKER):
                session = message["data"].removeprefix(MARKER)
                self.heard.append((last, session))
                self.heard_at[session] = time.monotonic()
                if fields := self.client.hgetall(SESSION + session):
                    self.client.srem(INDEX + fields["user"], session)


class SpringSessionTest(ProgramCase):
    def assert_all_receive(self, applications, expected):
        def heard():
            for application in applications:
                application.listen()
            return all(set(application.heard) >= set(expected) for application in applications)
        try:
            wait_until(heard, 30, "every application has received all events")
        finally:
            for application in applications:
                self.assertCountEqual(application.heard, expected)

    def test_spring_session_ends_are_notified_once_on_every_node(self):
        self.start_nodes()
        applications = [Application(self.client(number)) for number in range(3)]
        expected, living, due = [], set(), {}
        for number in range(SESSIONS):
            session = f"session-{number}"
            applications[number % 3].create(session, "ada")
            expected.append(("created", session))
        for number in range(SESSIONS):
            session, another = f"session-{number}", applications[(number + 1) % 3]
            if number % 5 == 0:  # Simulate a login, which must not count as the end of the session.
                another.change_id(session, session + "-new")
                session += "-new"
            if number % 4 == 0:
                living.add(session)
            elif number % 4 == 1:
                another.log_out(session)
                expected.append(("del", session))
            else:
                another.touch(session, SHORT_MS)
                due[session] = time.monotonic() + SHORT_MS / 1000
                expected.append(("expired", session))
        self.assert_all_receive(applications, expected)
        late_s = max(each.heard_at[session] - due[session] for each in applications for session in due)
        print(f"expiries were handled at most {late_s:.2f} s late", flush=True)

        # Spring's cleanup reads the markers that are due, which must not repeat their events.
        for session in due:
            self.assertEqual([each.client.exists(MARKER + session) for each in applications], [0] * 3)
        last = living.pop()
        applications[0].touch(last, SHORT_MS)
        self.assert_all_receive(applications, [*expected, ("expired", last)])
        self.assertEqual(applications[1].client.smembers(INDEX + "ada"), living)
