"""A TCP relay that imitates a network between nodes: delay, limited bandwidth and partitions.

It runs in its own process, so that a test's client threads do not delay it. Nodes are identified by
their source addresses. It does not imitate packet loss or TCP's congestion control.
"""

import asyncio
import collections
import json
import subprocess
import sys
import threading

WINDOW_BYTES = 4 << 20  # A sender is blocked once this much of its data is undelivered.


class Relay:
    """Controls the relay process. The methods are thread-safe."""

    def __init__(self):
        self._lock = threading.Lock()
        self._process = subprocess.Popen([sys.executable, __file__], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def listen(self, port, host, target_port, site=None):
        """Relays `port` to the node that listens on `target_port` and connects from `host`."""
        self._call("listen", port, host, target_port, site)

    def shape(self, round_trip_ms, megabits=None):
        """Sets the round-trip time and the bandwidth between any two sites."""
        self._call("shape", round_trip_ms, megabits)

    def slow_down(self, hosts, delay_ms):
        """Delays everything that these hosts send."""
        self._call("slow_down", list(hosts), delay_ms)

    def isolate(self, hosts, spared=()):
        """Silently drops the traffic between these hosts and the others."""
        self._call("isolate", list(hosts), list(spared))

    def heal(self):
        """Ends the partition, and resets the connections that lost data."""
        self._call("heal")

    def wan_bytes(self):
        """Returns the TCP payload that has passed between sites, in both directions."""
        return self._call("wan_bytes")

    def close(self):
        self._process.kill()
        self._process.communicate()

    def _call(self, *request):
        with self._lock:
            print(json.dumps(request), file=self._process.stdin, flush=True)
            return json.loads(self._process.stdout.readline())


class _Network:
    """The state of the relay process. Its coroutines implement the methods of Relay."""

    def __init__(self):
        self.loop = asyncio.get_running_loop()
        self.broken = set()
        self._servers = []
        self._sites = {}
        self._host_delays_s = {}
        self._isolated, self._spared = set(), set()
        self._delay_s = self._seconds_per_byte = self._wan_bytes = 0
        self._busy_until = collections.defaultdict(float)

    async def listen(self, port, host, target_port, site):
        self._sites[host] = site
        self._servers.append(await self.loop.create_server(lambda: _Accepted(self, host, target_port), "127.0.0.1", port))

    async def shape(self, round_trip_ms, megabits):
        self._delay_s = round_trip_ms / 2000
        self._seconds_per_byte = 8e-6 / megabits if megabits else 0

    async def slow_down(self, hosts, delay_ms):
        self._host_delays_s = dict.fromkeys(hosts, delay_ms / 1000)

    async def isolate(self, hosts, spared):
        self._isolated, self._spared = set(hosts), set(spared)
        for end in [end for end in self.broken if not self.is_partitioned(end.host, end.other.host)]:
            self.broken.remove(end)
            end.transport.abort()
            end.other.transport.abort()

    async def heal(self):
        await self.isolate((), ())

    async def wan_bytes(self):
        return self._wan_bytes

    def is_partitioned(self, sender, receiver):
        return (sender in self._isolated) != (receiver in self._isolated) and not self._spared & {sender, receiver}

    def arrival_time(self, sender, receiver, size):
        """Accounts for data that is sent now. Returns when it arrives."""
        host_delay_s = self._host_delays_s.get(sender, 0)
        route = self._sites.get(sender), self._sites.get(receiver)
        if route[0] == route[1]:
            return self.loop.time() + host_delay_s
        self._wan_bytes += size
        self._busy_until[route] = max(self._busy_until[route], self.loop.time()) + size * self._seconds_per_byte
        return self._busy_until[route] + self._delay_s + host_delay_s


class _End(asyncio.Protocol):
    """One socket of a relayed connection. What it receives is written to the other socket."""

    def __init__(self, network, host=None, other=None):
        self.network, self.host, self.other = network, host, other
        self.transport = None
        self._in_flight = collections.deque()  # Pairs of arrival time and data. Empty data closes the connection.
        self._undelivered = 0
        self._is_blocked = False

    def connection_made(self, transport):
        self.transport = transport
        self.other.other = self

    def data_received(self, data):
        if self in self.network.broken or self.network.is_partitioned(self.host, self.other.host):
            self.network.broken.add(self)
            self._undelivered += len(data)
        else:
            self._send(data)
        self.regulate()

    def connection_lost(self, _):
        self.network.broken.discard(self)
        if self.other:
            self._send(b"")

    def pause_writing(self):
        self._is_blocked = True
        self.other.regulate()

    def resume_writing(self):
        self._is_blocked = False
        self.other.regulate()

    def regulate(self):
        if self._undelivered >= WINDOW_BYTES or self.other._is_blocked:
            self.transport.pause_reading()
        else:
            self.transport.resume_reading()

    def _send(self, data):
        self._undelivered += len(data)
        self._in_flight.append((self.network.arrival_time(self.host, self.other.host, len(data)), data))
        if len(self._in_flight) == 1:
            self._deliver()

    def _deliver(self):
        loop, receiver = self.network.loop, self.other.transport
        while self._in_flight and self._in_flight[0][0] <= loop.time():
            data = self._in_flight.popleft()[1]
            self._undelivered -= len(data)
            if not data:
                receiver.close()
            elif not receiver.is_closing():
                receiver.write(data)
        if self._in_flight:
            loop.call_at(self._in_flight[0][0], self._deliver)
        self.regulate()


class _Accepted(_End):
    """The socket of the node that opened the connection."""

    def __init__(self, network, target_host, target_port):
        super().__init__(network)
        self._target = _End(network, target_host, self)
        self._target_port = target_port
        self._connecting = None

    def connection_made(self, transport):
        self.transport, self.host = transport, transport.get_extra_info("peername")[0]
        self.network.loop.call_soon(transport.pause_reading)  # Python 3.11 starts reading after this method.
        self._connecting = self.network.loop.create_task(self._connect())

    async def _connect(self):
        try:
            await self.network.loop.create_connection(lambda: self._target, "127.0.0.1", self._target_port)
        except OSError:
            self.transport.close()  # The node is down.
        else:
            self.regulate()


async def _serve():
    network = _Network()
    while line := await network.loop.run_in_executor(None, sys.stdin.readline):
        method, *arguments = json.loads(line)
        print(json.dumps(await getattr(network, method)(*arguments)), flush=True)


if __name__ == "__main__":
    asyncio.run(_serve())
