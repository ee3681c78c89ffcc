"""Measures throughput and p99 latency of three default nodes against the number of clients, for several value sizes.
Fails if any request fails. More clients should add latency, but keep the throughput above 0.7 of its peak.
"""

import argparse
import resource
import sys

from measure import loadgen
from servers import ROOT, Cluster

from harness.clients import metric  # Importing servers makes the harness available.

PICTURE = ROOT / "docs" / "img" / "overload.svg"
DATA_BYTES = 200_000_000
KEYS_MAX = 100_000
SHARE_OF_PEAK_MIN = 0.7
EVENTS = ("leader_elections", "gossip_suspicions", "peer_frames_dropped", "replica_writes_shed")


def measure_size(options, value_bytes):
    """Returns the load generator's results for each number of clients, on a new cluster."""
    data = ("--value-bytes", value_bytes, "--keys", min(KEYS_MAX, DATA_BYTES // value_bytes))
    rows = []
    with Cluster(options.nodes, dict(options.set), ready_timeout_s=60) as cluster:
        ports = cluster.ports if options.all_nodes else cluster.ports[:1]
        filled = loadgen(ports, "--fill", "--pipeline", 16, *data)
        if filled["errors"]:
            sys.exit(f"Loading the keys failed: {filled['first_error']}")
        for clients in options.clients:
            row = loadgen(ports, "--command", options.command, "--connections", clients,
                          "--pipeline", options.pipeline, "--seconds", options.seconds, *data)
            rows.append(row)
            share = row["ops_per_s"] / max(earlier["ops_per_s"] for earlier in rows)
            print(f"{value_bytes:>11,}{clients:>9,}{row['ops_per_s']:>12,.0f}{share:>9.2f}"
                  f"{row['p99_us'] / 1000:>10,.1f}{row['errors']:>8,}  {row['first_error']}"
                  + (f"below {SHARE_OF_PEAK_MIN}" if share < SHARE_OF_PEAK_MIN else ""), flush=True)
        print("  " + ", ".join(f"{name} {metric(cluster.nodes, name):,}" for name in EVENTS), flush=True)
    return rows


def draw(options, results):
    import matplotlib  # Only --save needs this package.
    matplotlib.use("svg")
    from matplotlib import pyplot

    matplotlib.rcParams["svg.hashsalt"] = "kindred"
    figure, panels = pyplot.subplots(1, 2, figsize=(11, 4.5))
    figures = (("ops_per_s", 1, f"{options.command.upper()} commands per second"), ("p99_us", 1000, "p99 latency in ms"))
    for axes, (name, scale, title) in zip(panels, figures):
        for value_bytes, rows in results.items():
            axes.loglog(options.clients, [row[name] / scale for row in rows], marker="o", label=f"{value_bytes:,} bytes")
        axes.set(title=title, xlabel="clients")
        axes.set_xticks(options.clients, map(str, options.clients))
        axes.spines[["top", "right"]].set_visible(False)
    panels[1].legend(frameon=False)
    figure.tight_layout()
    figure.savefig(PICTURE, metadata={"Date": None})


def main():
    parser = argparse.ArgumentParser(prog="./kindred bench overload", description=__doc__)
    parser.add_argument("--clients", type=int, nargs="+", default=[10, 30, 100, 300, 1000])
    parser.add_argument("--value-bytes", type=int, nargs="+", default=[100, 10_000, 100_000, 1_000_000])
    parser.add_argument("--command", choices=("set", "get", "getset"), default="set")
    parser.add_argument("--pipeline", type=int, default=1)
    parser.add_argument("--seconds", type=float, default=6, help="duration of each measurement (6)")
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--all-nodes", action="store_true", help="spread the clients over all nodes")
    parser.add_argument("--set", nargs=2, action="append", default=[], metavar=("DIRECTIVE", "VALUE"))
    parser.add_argument("--save", action="store_true", help=f"draw {PICTURE.relative_to(ROOT)}")
    options = parser.parse_args()
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    print("value bytes  clients  per second  of peak    p99 ms  errors")
    results = {value_bytes: measure_size(options, value_bytes) for value_bytes in options.value_bytes}
    if options.save:
        draw(options, results)
    return 1 if any(row["errors"] for rows in results.values() for row in rows) else 0


if __name__ == "__main__":
    sys.exit(main())
