"""Fresh Debian and Ubuntu systems, made by debootstrap and run by systemd-nspawn. build/roots caches their files."""

import contextlib
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest
import urllib.request

from deploy.containers import IS_ISOLATED, run
from harness.cluster import ROOT
from harness.wait import wait_until

CACHE = ROOT / "build/roots"
DEBIAN, UBUNTU = "http://deb.debian.org/debian", "http://archive.ubuntu.com/ubuntu"
SOURCES = {"bookworm": f"{DEBIAN} bookworm main", "trixie": f"{DEBIAN} trixie main", "noble": f"{UBUNTU} noble main universe"}
SHELL = ["/usr/bin/env", "-i", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root", "DEBIAN_FRONTEND=noninteractive",
         "bash", "-euo", "pipefail", "-c"]
CGROUPS = pathlib.Path("/sys/fs/cgroup")
TIMEOUT_S = 600


def isolate():
    """Restarts this program in namespaces that take its mounts, networks and processes with them when it ends."""
    if os.geteuid() != 0 or not all(map(shutil.which, ("debootstrap", "systemd-nspawn", "ip"))):
        sys.exit("Run this program as root, after: apt-get install debootstrap systemd-container iproute2")
    if IS_ISOLATED not in os.environ:
        os.execvpe("unshare", ["unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", *sys.orig_argv],
                   {**os.environ, IS_ISOLATED: "1"})
    os.umask(0o022)
    os.environ["SYSTEMD_NSPAWN_TMPFS_TMP"] = "0"  # The tests of a source build need a real disk in /tmp.
    # The systemd of Debian 13 needs version 2 of control groups, which some hosts mount in a subdirectory.
    if (CGROUPS / "unified").is_mount():
        run(f"mount --bind {CGROUPS}/unified {CGROUPS}")
    for folder in ("/run/netns", "/run/systemd/nspawn"):
        run(f"mount --mkdir -t tmpfs tmpfs {folder}")
    run("ip netns add switch")
    run("ip -n switch link add name hub up type bridge")


def base_system(suite):
    root, partial = CACHE / suite, CACHE / f"{suite}.partial"
    if not root.exists():
        source = [DEBIAN]
        if SOURCES[suite].startswith(UBUNTU):
            # Debian 12 lacks Ubuntu's keys, so TLS authenticates the mirror. All Ubuntu releases share one script.
            source = [UBUNTU.replace("http:", "https:"), "gutsy"]
            try:
                urllib.request.urlopen(f"{source[0]}/dists/{suite}/Release", timeout=30).close()
            except OSError as error:
                raise unittest.SkipTest(f"{source[0]} does not serve {suite}: {error}")
        if partial.exists():
            shutil.rmtree(partial)
        partial.mkdir(parents=True)
        subprocess.run(["debootstrap", "--variant=minbase", suite, partial, *source], check=True)
        partial.rename(root)
    return root


def layer_with(suite, packages):
    """Returns the files that these packages add to the base system."""
    layer = CACHE / "_".join([suite, *packages])
    if not layer.exists():
        with Machine(suite) as machine:
            machine.run_online(f"""apt-get -q -o Acquire::Languages=none update
                apt-get -qy -o DPkg::Options::=--force-unsafe-io install --no-install-recommends {' '.join(packages)}
                apt-get clean
                rm -r /var/lib/apt/lists/*""")
            machine.mounts.close()
            (machine.folder / "changes").rename(layer)
    return layer


class Machine(contextlib.ExitStack):
    """A minimal system with the given packages. Closing it discards all changes."""

    def __init__(self, suite, *packages):
        super().__init__()
        layers = f"{layer_with(suite, packages)}:{base_system(suite)}" if packages else base_system(suite)
        self.folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(prefix="machine-", dir=CACHE)))
        self.root = self.folder / "root"
        self.address = self._init = None
        for name in ("root", "changes", "work"):
            (self.folder / name).mkdir()
        options = f"lowerdir={layers},upperdir={self.folder}/changes,workdir={self.folder}/work"
        subprocess.run(["mount", "-t", "overlay", "-o", options, "overlay", self.root], check=True)
        self.mounts = self.enter_context(contextlib.ExitStack())
        self.mounts.callback(subprocess.run, ["umount", self.root], check=True)
        (self.root / "etc/apt/sources.list").write_text(f"deb {SOURCES[suite]}\n")

    def _nspawn(self, *arguments):
        """Returns a command that runs in a control group of its own, so that the host does not need systemd."""
        own = pathlib.Path("/proc/self/cgroup").read_text().rpartition("0::/")[2].strip()
        group = tempfile.mkdtemp(prefix="kindred-", dir=CGROUPS / own)
        self.callback(subprocess.run, ["find", group, "-type", "d", "-delete"], check=True)
        return ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', group, "systemd-nspawn", "--quiet", "--register=no",
                "--keep-unit", "--link-journal=no", "--console=pipe", "--resolv-conf=replace-host", "--timezone=off",
                f"--machine=kindred-{os.urandom(4).hex()}", f"--directory={self.root}", *arguments]

    def run_online(self, script):
        """Runs a script on the host's network, without starting the machine, and shows its output."""
        subprocess.run(self._nspawn("--as-pid2", *SHELL, script), stdin=subprocess.DEVNULL, check=True)

    def start(self, number=1):
        """Boots systemd, if it is installed. The machine's address is 10.0.0.NUMBER, and it reaches only other machines."""
        self.address = address = f"10.0.0.{number}"
        run(f"ip netns add {address}")
        self.callback(run, f"ip netns delete {address}")
        run(f"ip -n switch link add name host{number} master hub up type veth peer name eth0 netns {address}")
        self.callback(run, f"ip -n switch link delete host{number}")
        for command in ("link set lo up", "link set eth0 up", f"address add {address}/24 dev eth0"):
            run(f"ip -n {address} {command}")
        boots = (self.root / "lib/systemd/systemd").exists()
        program = ["--boot"] if boots else ["sleep", "infinity"]
        log = self.folder / "log"
        nspawn = self.enter_context(subprocess.Popen(
            self._nspawn(f"--network-namespace-path=/run/netns/{address}", "--kill-signal=SIGKILL", *program),
            stdin=subprocess.DEVNULL, stdout=self.enter_context(log.open("w")), stderr=subprocess.STDOUT))
        self.callback(nspawn.terminate)

        def has_started():
            assert nspawn.poll() is None, f"systemd-nspawn has exited:\n{log.read_text()}"
            self._init = subprocess.run(["pgrep", "--parent", str(nspawn.pid), "--exact", "systemd|sleep"], text=True,
                                        stdout=subprocess.PIPE).stdout.strip()
            return self._init and (not boots or pathlib.Path("/proc", self._init, "root/run/systemd/private").exists())
        wait_until(has_started, 60, f"{address} has started")
        if boots:
            self.run("systemctl start multi-user.target")

    def run(self, script, fails=False):
        """Runs a script in /root of the started machine, and returns its output."""
        done = subprocess.run(["nsenter", "--all", "--target", self._init, *SHELL, f"cd\n{script}"], text=True,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=TIMEOUT_S)
        assert (done.returncode != 0) == fails, f"{self.address}: exit code {done.returncode} from\n{script}\n{done.stdout}"
        return done.stdout

    def redis_cli(self, *words):
        """Runs the host's redis-cli, because its package would add libraries to the machine that Kindred also uses."""
        return subprocess.run(["nsenter", f"--net=/run/netns/{self.address}", "redis-cli", "--no-auth-warning", *words],
                              text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=TIMEOUT_S).stdout.strip()
