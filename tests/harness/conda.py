"""Installs programs that Debian lacks from conda-forge into build/conda/."""

import fcntl
import pathlib
import shutil
import subprocess
import sys

FOLDER = pathlib.Path(__file__).resolve().parents[2] / "build/conda"


def provide(name, *package_specs):
    """Returns the bin directory of the environment `name`, or None if it must be installed and there is no micromamba.

    An environment is reused until its specifications, such as "redis-server=8", change. A failed installation raises
    RuntimeError.
    """
    prefix, wanted = FOLDER / name, " ".join(sorted(package_specs))
    record = prefix / "kindred-specs"
    FOLDER.mkdir(parents=True, exist_ok=True)
    with open(FOLDER / f"{name}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if record.exists() and record.read_text() == wanted:
            return prefix / "bin"
        if not shutil.which("micromamba"):
            return None
        print(f"== installing from conda-forge: {wanted}", file=sys.stderr, flush=True)
        if prefix.exists():
            shutil.rmtree(prefix)
        command = ["micromamba", "create", "--yes", "--prefix", prefix, "--override-channels", "--channel", "conda-forge"]
        if subprocess.run([*command, *package_specs], stdout=sys.stderr).returncode != 0:
            raise RuntimeError(f"micromamba could not install {wanted}. Check the network, and the versions with "
                               "`micromamba search --channel conda-forge NAME`.")
        record.write_text(wanted)
    return prefix / "bin"
