"""Servers of WebSockets that find each other by pub/sub, each connected to another node."""

from harness.process import free_port
from program_case import APPS, TIMEOUT_S, ProgramCase


class MessagesTest(ProgramCase):
    def test_socket_io(self):
        self.need_npm()
        self.assert_exits_cleanly(self.start_app("socket_io.js", *self.start_nodes()))

    def test_action_cable(self):
        self.need_ruby("actioncable", "puma", "redis")
        self.need_npm()
        ports = {url: free_port() for url in self.start_nodes()}
        servers = [self.start("puma", "-b", f"tcp://127.0.0.1:{port}", APPS / "action_cable.ru",
                              REDIS_URL=url) for url, port in ports.items()]
        for server in servers:
            server.wait_for_log("Listening on", TIMEOUT_S)
        with self.logs_on_timeout(*servers):
            self.assert_exits_cleanly(self.start_app("action_cable_guests.js", *ports.values()))
