#!/usr/bin/python3
"""Regenerates conf/kubernetes.yaml from the Helm chart. This needs helm or micromamba."""

import hashlib
import pathlib
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
CHART = ROOT / "conf/helm/kindred"
PATH = ROOT / "conf/kubernetes.yaml"


def render(*settings):
    """Returns the chart's manifest for settings such as "replicaCount=5"."""
    options = [f"--set={setting}" for setting in ("auth.existingSecret=kindred", *settings)]
    return subprocess.run(["helm", "template", "kindred", CHART, *options], check=True, text=True,
                          stdout=subprocess.PIPE).stdout


def header(body):
    """The checksum lets a machine without helm detect a change to either the chart or the manifest."""
    sources = b"".join(path.read_bytes() for path in sorted(CHART.rglob("*")) if path.is_file())
    return ("# The Helm chart with its default values, for use without Helm. It needs a Secret named kindred and your\n"
            "# own image; see docs/containers.md. tests/deploy/manifest.py generates this file.\n"
            f"# Checksum: {hashlib.sha256(sources + body.encode()).hexdigest()}\n")


def is_current():
    text = PATH.read_text()
    body = text[text.index("---\n"):]
    return text == header(body) + body


if __name__ == "__main__":
    sys.path.insert(0, str(ROOT / "tests"))
    from deploy import tools

    tools.install()
    rendered = render()
    PATH.write_text(header(rendered) + rendered)
