#!/usr/bin/python3
"""Checks that the server's sources compile with other compilers: compilers.py BUILD_DIRECTORY [COMPILER ...].

The directory must be configured with the `release` preset, but it need not be built. No code is generated.
The default compilers are those in KINDRED_COMPILERS (separated by spaces), or else g++-13 and g++-14 if installed.
"""

import json
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys
import sysconfig

DEFAULT_COMPILERS = ("g++-13", "g++-14")
SERVER_OBJECT = re.compile(r" -o (replication|protocol|plugins|server)/")
KEPT_OPTION = re.compile(r"-(D|I|std=|W(?!error))")
# A compiler with its own sysroot, such as conda-forge's, does not search the system's libraries by itself.
SYSTEM_HEADERS = ["-idirafter", "/usr/include", "-idirafter", f"/usr/include/{sysconfig.get_config_var('MULTIARCH')}"]


def server_sources(build):
    """Yields the path and the compiler options of each translation unit of the server."""
    for entry in json.loads((build / "compile_commands.json").read_text()):
        # Generated sources hold only data, and do not exist before a build.
        if SERVER_OBJECT.search(entry["command"]) and pathlib.Path(entry["file"]).exists():
            words = shlex.split(entry["command"])
            options = [word for word in words if KEPT_OPTION.match(word)]
            options += [word + following for word, following in zip(words, words[1:]) if word == "-isystem"]
            yield entry["file"], options


def main(build, *compilers):
    compilers = (compilers or os.environ.get("KINDRED_COMPILERS", "").split()
                 or list(filter(shutil.which, DEFAULT_COMPILERS)))
    if not compilers:
        print("skipped 'needs g++-13 or g++-14, or KINDRED_COMPILERS'")
        print("0 passed, 0 failed, 1 skipped")
        return 0
    results = []
    for compiler in compilers:
        for source, options in server_sources(pathlib.Path(build)):
            print(f"{compiler}: {source}", flush=True)
            command = [compiler, *options, *SYSTEM_HEADERS, "-fsyntax-only", source]
            results.append(subprocess.run(command, check=False).returncode == 0)
    print(f"{results.count(True)} passed, {results.count(False)} failed")
    return 0 if results and all(results) else 1


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]) if len(sys.argv) > 1 else __doc__)
