"""Finds and runs the tools that check the deployment files. Debian 12 lacks them, or has versions that are too old."""

import os
import shutil
import subprocess
import unittest

from harness import conda

PACKAGES = ("actionlint", "docker-compose", "etcd", "kubernetes-client=1.34", "kubernetes-helm=4", "kubernetes-server=1.34")


def install():
    """Puts the tools on PATH. Without micromamba, the tests use those that are already there."""
    if folder := conda.provide("deploy", *PACKAGES):
        os.environ["PATH"] = f"{folder}{os.pathsep}{os.environ['PATH']}"


def needs(*programs):
    missing = [program for program in programs if not shutil.which(program)]
    return unittest.skipIf(missing, f"install {', '.join(missing)}, or micromamba to have the tools downloaded")


def output(*command, fails=False, **options):
    done = subprocess.run(command, text=True, capture_output=True, **options)
    assert (done.returncode != 0) == fails, f"{command} exited with {done.returncode}: {done.stdout}{done.stderr}"
    return done.stderr if fails else done.stdout
