"""A client for the web console's HTTP API that needs no browser."""

import collections
import contextlib
import http.client
import json

TIMEOUT_S = 60
Response = collections.namedtuple("Response", "status headers text")


class ConsoleApi:
    """Opens a connection from the address `source` for each request. `tls` is an SSLContext."""

    def __init__(self, port, source="127.0.0.1", tls=None):
        self.token = ""
        self._address = {"host": "127.0.0.1", "port": port, "source_address": (source, 0), "timeout": TIMEOUT_S}
        self._tls = tls

    def request(self, method, path, headers=None, body=None):
        connection = (http.client.HTTPSConnection(**self._address, context=self._tls) if self._tls
                      else http.client.HTTPConnection(**self._address))
        with contextlib.closing(connection):
            connection.request(method, path, body, headers or {})
            response = connection.getresponse()
            return Response(response.status, response.headers, response.read().decode())

    def get(self, path, headers=None):
        return self.request("GET", path, headers)

    def post(self, name, body=b"{}", headers=None):
        """Sends `body` as JSON, or unchanged if it is bytes."""
        headers = {"Content-Type": "application/json", "X-Kindred-Token": self.token, **(headers or {})}
        return self.request("POST", f"/api/{name}", headers, body if isinstance(body, bytes) else json.dumps(body))

    def login(self, user, password):
        """Returns the HTTP status, and keeps the token for later requests."""
        response = self.post("login", {"user": user, "password": password})
        if response.status == 200:
            self.token = json.loads(response.text)["token"]
        return response.status

    def send(self, commands, headers=None, db=0):
        return self.post("commands", {"db": db, "commands": commands}, headers)

    def batch(self, commands, db=0):
        response = self.send(commands, db=db)
        assert response.status == 200, (response.status, response.text)
        return json.loads(response.text)["replies"]

    def run(self, *arguments, db=0):
        return self.batch([arguments], db)[0]
