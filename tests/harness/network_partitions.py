"""A cluster that can simulate network partitions without root."""

import asyncio
import contextlib
import functools
import ipaddress
import threading

from harness.cluster import Cluster
from harness.process import free_port

FIRST_HOST = ipaddress.ip_address("127.0.0.10")


class PartitionableCluster(Cluster):
    """Peers reach a node through a relay, which identifies them by their source address.
    Clients reach every node all the time."""

    def __init__(self, size, directives=None):
        self._relay_ports = [free_port() for _ in range(size)]
        self._hosts = {}  # by node
        self._relays = []
        self._cut_off = set()  # hosts
        self._broken = set()  # connections that have lost bytes
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._thread.start()
        super().__init__(size, directives)

    def isolate(self, nodes):
        """Silently drops traffic between these nodes and the others, without closing connections.
        """
        self._cut_off = {self._hosts[node] for node in nodes}

    def heal(self):
        self._run(self._heal())

    def destroy(self):
        super().destroy()
        self._run(self._close())
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    def _make_node(self, number, port, peer_port, seeds, directives):
        if number <= len(self._relay_ports):
            seeds = self._relay_ports
        else:
            seeds = [relay_port for node, relay_port in zip(self._hosts, self._relay_ports) if node in self.nodes]
            self._relay_ports.append(free_port())
        host, relay_port = str(FIRST_HOST + number - 1), self._relay_ports[number - 1]
        behind_relay = {"bind": (host, "127.0.0.1"), "announce-host": "127.0.0.1", "announce-peer-port": relay_port}
        node = super()._make_node(number, port, peer_port, seeds, {**directives, **behind_relay})
        self._hosts[node] = host
        self._relays.append(self._run(asyncio.start_server(functools.partial(self._relay, host, node), "127.0.0.1", relay_port)))
        return node

    def _run(self, coroutine):
        return asyncio.run_coroutine_threadsafe(coroutine, self._loop).result()

    async def _heal(self):
        self._cut_off = set()
        while self._broken:
            self._broken.pop().transport.abort()

    async def _close(self):
        for relay in self._relays:
            relay.close()
        await asyncio.gather(*asyncio.all_tasks() - {asyncio.current_task()})

    async def _relay(self, host, node, from_peer, to_peer):
        ends = {host, to_peer.get_extra_info("peername")[0]}
        with contextlib.closing(to_peer), contextlib.suppress(OSError):
            from_node, to_node = await asyncio.open_connection("127.0.0.1", node.peer_port)
            await asyncio.gather(self._carry(ends, from_peer, to_node), self._carry(ends, from_node, to_peer))

    async def _carry(self, ends, reader, writer):
        with contextlib.closing(writer), contextlib.suppress(OSError):
            while (data := await reader.read(1 << 16)) and not writer.is_closing():
                if ends & self._cut_off and ends - self._cut_off:
                    self._broken.add(writer)
                else:
                    writer.write(data)
                    await writer.drain()
