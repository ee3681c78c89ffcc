"""Creates network partitions between loopback addresses with nftables. Requires root."""

import shutil
import subprocess


class Firewall:
    """Drops TCP segments between given addresses, one way or both. A context manager.

    With a port, only segments to or from that port are dropped.
    """

    def __init__(self, name, port=None):
        self._matches = [f"tcp sport {port}", f"tcp dport {port}"] if port else [""]
        self._table = f"inet {name}"

    def __enter__(self):
        if shutil.which("nft") is None:
            raise SystemExit("network partitions need nft; install Debian's package nftables")
        self._run(f"add table {self._table}")
        self._run(f"add chain {self._table} cut "
                  "{ type filter hook output priority 0; policy accept; }")
        return self

    def __exit__(self, *_):
        self._run(f"delete table {self._table}")

    def drop(self, sender, receiver):
        """Drops traffic from one address to another, in that direction only."""
        for match in self._matches:
            self._run(f"add rule {self._table} cut ip saddr {sender} ip daddr {receiver} {match} drop")

    def heal(self):
        self._run(f"flush chain {self._table} cut")

    @staticmethod
    def _run(command):
        done = subprocess.run(["nft", command], text=True, capture_output=True, check=False)
        if done.returncode != 0:
            raise SystemExit(f"nft {command}: {done.stderr.strip()}")
