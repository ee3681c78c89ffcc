"""Host names that a test controls."""

import os
import pathlib

from harness.packages import succeeds

HOSTS_BYTES = 4096
UNSHARE = ("unshare", "--mount", *(() if os.geteuid() == 0 else ("--map-root-user",)))


def can_control_names():
    return bool(succeeds(*UNSHARE, "mount", "--bind", "/etc/hosts", "/etc/hosts"))


class Names:
    """A private hosts file. A command that starts with `prefix` resolves names only through it.

    If `hangs` is true, the file is a pipe without a writer, so every lookup blocks forever.
    """

    def __init__(self, folder, hangs=False):
        folder = pathlib.Path(folder)
        folder.mkdir(parents=True, exist_ok=True)
        self._hosts = folder / "hosts"
        self._addresses = {}
        (folder / "nsswitch.conf").write_text("hosts: files\n")
        if hangs:
            os.mkfifo(self._hosts)
        else:
            self._hosts.touch()
            self.set("localhost", "127.0.0.1", "::1")
        script = ('mount --bind "$0/hosts" /etc/hosts && mount --bind "$0/nsswitch.conf" /etc/nsswitch.conf'
                  ' && RESOLV_MULTI=on exec "$@"')
        self.prefix = (*UNSHARE, "sh", "-c", script, str(folder))

    def set(self, name, *addresses):
        """Replaces the addresses of a name, also for running processes. With none, it does not resolve."""
        self._addresses[name] = addresses
        text = "".join(f"{address} {host}\n" for host, listed in self._addresses.items() for address in listed)
        # A mounted file cannot be replaced, and truncating it would briefly remove every name.
        with self._hosts.open("r+b", buffering=0) as hosts:
            hosts.write(text.encode().ljust(HOSTS_BYTES, b"\n"))
