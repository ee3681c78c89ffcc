"""The release check's page of results, from which an interrupted run also resumes."""

import collections
import re
import subprocess

Row = collections.namedtuple("Row", "commit seconds passed failed skipped reasons")
ROW = re.compile(r"^\| `(\S+)` \|[^|]*\| (\w+) \| (\d+) \| (\d+) \| (\d+) \| (\d+) \| (.*) \|$", re.MULTILINE)
SKIP_REASON = re.compile(r"""\bskipped ['"](.*)['"]$""", re.MULTILINE)  # As unittest prints it.
HEAD = """# Release check

[`./kindred release-check`](design/testing.md#the-release-check) wrote this page at commit {commit}. **{verdict}**

| Check | State | Commit | Seconds | Passed | Failed | Skipped | Reasons for skipping |
|---|---|---|--:|--:|--:|--:|---|
"""


class Page:
    NAME = "docs/release-check.md"

    def __init__(self, root, inputs):
        """`inputs` maps the name of each check to the Git pathspecs of the files that it depends on."""
        self._root, self._inputs, self._path = root, inputs, root / self.NAME
        self._rows = self._read()

    def _read(self):
        text = self._path.read_text() if self._path.exists() else ""
        return {name: Row(commit, *map(int, numbers), reasons) for name, commit, *numbers, reasons in ROW.findall(text)}

    def _git(self, *arguments):
        return subprocess.check_output(["git", *arguments], cwd=self._root, text=True).splitlines()

    def head(self):
        return self._git("rev-parse", "--short=10", "HEAD")[0]

    def changes_since(self, commit, name):
        """Returns the inputs of the check that differ from the commit, including new files."""
        paths = ["--", *self._inputs[name], f":!{self.NAME}"]
        return self._git("diff", "--name-only", commit, *paths) + self._git("ls-files", "-o", "--exclude-standard", *paths)

    def state(self, name):
        row = self._rows.get(name)
        if row is None:
            return "not run"
        if row.failed or row.passed + row.skipped == 0:
            return "failed"
        if not self._git("rev-list", "-1", "--ignore-missing", row.commit, "--") or self.changes_since(row.commit, name):
            return "outdated"
        return "passed" if row.passed else "skipped"

    def remaining(self):
        return [name for name in self._inputs if self.state(name) != "passed"]

    def verdict(self):
        left, count = len(self.remaining()), len(self._inputs)
        return f"{left} of the {count} checks have yet to pass." if left else f"All {count} checks have passed."

    def record(self, name, commit, seconds, result, output):
        reasons = "; ".join(sorted(set(SKIP_REASON.findall(output)))) or "none given"
        self._rows = self._read()  # Another process may have run other checks meanwhile.
        self._rows[name] = Row(commit, round(seconds), result.passed, result.failed, result.skipped,
                               reasons.replace("|", "/") if result.skipped else "")
        self.write()

    def write(self):
        text = HEAD.format(commit=self.head(), verdict=self.verdict())
        for name in self._inputs:
            cells = [f"`{name}`", self.state(name), *self._rows.get(name, [""] * len(Row._fields))]
            text += f"| {' | '.join(map(str, cells))} |\n"
        temporary = self._path.with_suffix(".new")
        temporary.write_text(text)
        temporary.replace(self._path)
