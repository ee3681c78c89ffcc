"""Configurations, ACL files and password files as editors save them, in every program that reads them."""

import os
import pathlib
import subprocess
import tempfile
import unittest

import redis
from harness.clients import connect
from harness.cluster import ROOT, Cluster, ctl_program, server_program

PASSWORD = "h\u00fcnter2"
# These mean the same as the clean file.
HARMLESS = {
    "byte order mark": lambda text: text.encode("utf-8-sig"),
    "CRLF": lambda text: text.replace("\n", "\r\n").encode(),
    "CR": lambda text: text.replace("\n", "\r").encode(),
    "no final line break": lambda text: text.rstrip("\n").encode(),
    "blank lines": lambda text: f"\n{text} \t\n\n".encode(),
}
# These are refused with a message that contains the key.
HARMFUL = {
    "UTF-16": lambda text: text.encode("utf-16"),
    "U+00A0": lambda text: text.replace(PASSWORD, PASSWORD + "\u00a0").encode(),
    "U+200B": lambda text: text.replace(PASSWORD, "\u200b" + PASSWORD).encode(),
    "U+001A": lambda text: text.replace(PASSWORD, PASSWORD + "\x1a").encode(),
}
HARMFUL_TO_PASSWORDS = {
    **HARMFUL,
    "ends with a space": lambda text: text.replace("\n", " \n").encode(),
    "line break": lambda text: f"# The password\n{text}".encode(),
    "not UTF-8": lambda text: text.encode("latin-1"),
    "is empty": lambda _: "\r\n".encode("utf-8-sig"),
}


def run(*command, **variables):
    return subprocess.run(list(map(str, command)), env={**os.environ, **variables}, capture_output=True, text=True,
                          timeout=60, check=False)


class TypedFilesTest(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="kindred-typed-")))
        self.file = self.folder / "file"

    def saved(self, forms, text):
        """Writes the file in each form in turn, and yields the form's name."""
        for name, save in forms.items():
            self.file.write_bytes(save(text))
            yield name

    def start(self, directives):
        cluster = Cluster(1, {"storage-engine": "memory", **directives})
        self.addCleanup(cluster.destroy)
        cluster.nodes[0].start()
        cluster.nodes[0].wait_ready()
        return cluster.nodes[0]

    def check_refused(self, done, cause):
        self.assertNotEqual(done.returncode, 0, cause)
        self.assertIn(cause, done.stderr)
        self.assertNotIn("nter2", done.stdout + done.stderr)

    def test_configurations(self):
        command = (server_program(), "--get-config", "requirepass", self.file)
        for text in (f"timeout 5\nrequirepass {PASSWORD}\n", f"# A\u00a0comment\nrequirepass {PASSWORD}\n"):
            for form in self.saved(HARMLESS, text):
                self.assertEqual(run(*command).stdout, PASSWORD + "\n", form)
            for cause in self.saved(HARMFUL, text):
                self.check_refused(run(*command), cause)
        self.file.write_bytes(f"requirepass \u201c{PASSWORD}\u201d".encode())
        self.check_refused(run(*command), "typographic quotes")

    def test_acl_files(self):
        self.file.write_text("user default on nopass ~* &* +@all\n")
        node = self.start({"aclfile": self.file})
        admin = connect(node)
        for number, (form, save) in enumerate(HARMLESS.items()):
            self.file.write_bytes(save(f"# Users\nuser app{number} on +ping >{PASSWORD}\n"))
            admin.acl_load()
            self.assertTrue(connect(node, username=f"app{number}", password=PASSWORD).ping(), form)
        for cause in self.saved(HARMFUL, f"user app on >{PASSWORD}\n"):
            self.check_refused(run(server_program(), "--check-config", "--aclfile", self.file), cause)
        self.file.write_bytes(b"\xef\xbb\xbf\r\n")
        self.assertRaisesRegex(redis.ResponseError, "is empty", admin.acl_load)

        admin.execute_command("ACL", "SETUSER", "binary", "~a\x01\u200b*")
        admin.acl_save()
        admin.acl_load()
        self.assertIn("~a\x01\u200b*", "".join(admin.acl_list()))

    def test_password_files(self):
        node = self.start({"requirepass": PASSWORD})
        server = (server_program(), "--get-config", "requirepass", "--requirepass-file", self.file)
        tool = (ctl_program(), "-p", node.port, "--password-file", self.file, "ring")
        for form in self.saved(HARMLESS, PASSWORD + "\n"):
            self.assertEqual(run(*server).stdout, PASSWORD + "\n", form)
            self.assertEqual(run(*tool).returncode, 0, form)
            script = run(ROOT / "conf/container/bin/kindred-cli", "-p", node.port, "PING",
                         KINDRED_REQUIREPASS_FILE=str(self.file),
                         PATH=f"{pathlib.Path(server_program()).parent}:{os.environ['PATH']}")
            self.assertEqual(script.stdout, "PONG\n", form)
        for cause in self.saved(HARMFUL_TO_PASSWORDS, PASSWORD + "\n"):
            self.check_refused(run(*server), cause)
            self.check_refused(run(*tool), cause)
        self.check_refused(run(server_program(), "--check-config", KINDRED_REQUIREPASS=PASSWORD + "\r"), "U+000D")
        self.check_refused(run(ctl_program(), "ring", "--pasword", PASSWORD), "'--pasword' is not expected")
        self.check_refused(run(ctl_program(), "ring", "-a", "two", PASSWORD), "argument 4 is not expected")

    def test_the_upgrade_script_logs_in(self):
        """Runs the script with its paths moved into a folder, and without systemd or a change of user."""
        node = self.start({"requirepass": PASSWORD})
        script = (ROOT / "conf/debian/preinst").read_text()
        for path in ("/run/systemd/system", "/etc/kindred", "/etc/default", "/usr/sbin", "/usr/bin"):
            script = script.replace(path, str(self.folder))
        script = script.replace("systemctl --quiet is-active kindred.service", "true")
        script = script.replace("setpriv --reuid kindred --regid kindred --init-groups", "")
        (self.folder / "kindred-ctl").symlink_to(ctl_program())
        server, configuration = self.folder / "kindred-server", self.folder / "kindred.conf"
        server.symlink_to(server_program())
        text = f"port {node.port}\nrequirepass-file {self.file}\n"

        def check(form):
            done = run("sh", "-c", script, "preinst", "upgrade")
            self.assertIn("can spare none", done.stdout, f"{form}: {done.stderr}")

        for form in self.saved(HARMLESS, PASSWORD + "\n"):
            configuration.write_bytes(HARMLESS[form](text))
            check(form)

        configuration.write_text(text + "bind 127.0.0.1 0.0.0.0\nseed 127.0.0.1:1\n")
        check("a cluster secret that only the service's environment has")

        server.unlink()
        server.symlink_to("/bin/true")  # Like release 1.0, it does not offer --get-config.
        self.file.write_bytes(HARMLESS["CRLF"](PASSWORD + "\n"))
        configuration.write_bytes(HARMLESS["CRLF"](text))
        check("an old server")
