"""Runs clang-tidy on the product, skipping unchanged sources that passed before.

Standard headers dominate the run time, so sources are checked as unity files. Each source is also
parsed alone, to verify its includes.

The cache key hashes the source, its transitive project headers, the command, .clang-tidy and the
clang-tidy version. The cache is outside the checkout, so fresh clones can use it.
"""

import concurrent.futures
import hashlib
import json
import os
import pathlib
import re
import shlex
import subprocess

from runner import ROOT

TIDY = "clang-tidy"
PARSER = "clang++"
BUILD = ROOT / "build" / "tidy"  # configured, never built
INCLUDE = re.compile(r'^\s*#\s*include\s*"([^"]+)"', re.MULTILINE)
EXCLUDED = ("tests", "bench", "examples")


def cache_dir():
    home = os.environ.get("XDG_CACHE_HOME") or os.path.join(os.path.expanduser("~"), ".cache")
    return pathlib.Path(home) / "kindred-tidy"


def configure():
    subprocess.run(["cmake", "-G", "Ninja", "-S", str(ROOT), "-B", str(BUILD), "-DCMAKE_BUILD_TYPE=Release",
                    "-DCMAKE_UNITY_BUILD=ON", "-DKINDRED_BENCH=OFF", "-DCMAKE_C_COMPILER=clang",
                    f"-DCMAKE_CXX_COMPILER={PARSER}", "-Wno-dev", "--log-level=WARNING"],
                   check=True, stdout=subprocess.DEVNULL)


def checks():
    """Yields (source, the compiler's options, the command that checks it); paths are below the root."""
    for entry in json.loads((BUILD / "compile_commands.json").read_text()):
        path = pathlib.Path(entry["file"])
        is_joined = path.is_relative_to(BUILD)
        if path.relative_to(BUILD if is_joined else ROOT).parts[0] in EXCLUDED:
            continue
        if is_joined and path.parent.name != "Unity":
            continue  # Generated sources exist only after a build.
        words = shlex.split(entry["command"])
        options = words[1:words.index("-o")]
        source = str(path.relative_to(ROOT))
        yield source, options, [TIDY, "-p", str(BUILD), "--quiet", source]
        for part in INCLUDE.findall(path.read_text()) if is_joined else []:
            part = str(pathlib.Path(part).relative_to(ROOT))
            yield part, options, [PARSER, *options, "-fsyntax-only", "-w", part]


class Files:
    """The project's files, each read once a run."""

    def __init__(self):
        self._known = {}

    def _read(self, path):
        """Returns (hash, included paths). Files outside the project are ignored."""
        if path not in self._known:
            full = ROOT / path
            data = full.read_bytes() if full.is_file() else b""
            # Unity files include their sources by absolute path.
            data = data.replace(os.fsencode(ROOT) + b"/", b"")
            self._known[path] = (hashlib.sha256(data).hexdigest(), INCLUDE.findall(data.decode(errors="replace")))
        return self._known[path]

    def with_headers(self, path):
        """Returns {path: hash} for the file and everything it includes."""
        found, left = {}, [path]
        while left:
            one = left.pop()
            if one not in found:
                found[one], included = self._read(one)
                left += included
        return found


def fingerprints():
    """[(command, fingerprint)] of everything to check."""
    files = Files()
    version = subprocess.run([TIDY, "--version"], check=True, text=True,
                             stdout=subprocess.PIPE).stdout
    settings = (ROOT / ".clang-tidy").read_text()
    result = []
    for path, options, command in checks():
        digest = hashlib.sha256()
        # The fingerprint must not depend on the checkout's path.
        digest.update((version + settings + " ".join(options + command).replace(str(ROOT), "")).encode())
        for name, content in sorted(files.with_headers(path).items()):
            digest.update((name + content).encode())
        result.append((command, digest.hexdigest()))
    return result


def check(command):
    """(exit code, findings)."""
    done = subprocess.run(command, cwd=ROOT, text=True, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE)
    findings = done.stdout
    if done.returncode != 0 and "error:" not in findings:
        findings += done.stderr
    return done.returncode, findings


def run(log):
    """Checks all sources; returns (number of checks that were clean, number with findings)."""
    cache = cache_dir()
    cache.mkdir(parents=True, exist_ok=True)
    configure()
    everything = fingerprints()
    stale = [(command, cache / fingerprint) for command, fingerprint in everything
             if not (cache / fingerprint).exists()]
    log.write(f"{len(everything) - len(stale)} of {len(everything)} checks were clean before")
    clean, dirty = len(everything) - len(stale), 0
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        results = pool.map(check, [command for command, _ in stale])
        for (command, mark), (code, findings) in zip(stale, results):
            log.write(f"[{clean + dirty + 1}/{len(everything)}] {command[0]} {command[-1]}")
            if code == 0:
                mark.touch()
                clean += 1
            else:
                log.write(findings)
                dirty += 1
    return clean, dirty
