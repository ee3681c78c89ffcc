"""Measures p99.9 write latency over time, as in figure 5 of the Dynamo paper.

Each cluster has three nodes with one worker each, N=3, W=2 and group durability. 50 connections,
spread over the nodes, write 100-byte values to a million keys. Each data point covers one second.
"""

import argparse
import statistics

import matplotlib
import measure
import servers

matplotlib.use("svg")
import matplotlib.pyplot as pyplot  # noqa: E402

KEYS = 1_000_000
PICTURE = servers.ROOT / "docs" / "img" / "buffer-figure5.svg"
COLOURS = ("#33658a", "#c44536", "#f6ae2d")
SUBJECTS = {
    "through the buffer": {},
    "straight into RocksDB": {"storage-engine-setting": ("buffer-bytes", 0)},
}
COMMON = {"durability": "group", "workers": 1, "request-timeout-ms": 10000}


def run(directives, seconds):
    """Returns the load generator's results for each second."""
    with servers.Cluster(3, {**COMMON, **directives}) as cluster:
        points = [measure.loadgen(cluster.ports, "--command", "set", "--keys", KEYS,
                                  "--seconds", 1, "--seed", second + 1)
                  for second in range(seconds)]
    for point in points:
        if point["errors"]:
            raise RuntimeError(f"{point['errors']} errors, first {point['first_error']}")
    return points


def summary(points):
    tails = [point["p999_us"] / 1000 for point in points]
    rate = statistics.mean(point["ops_per_s"] for point in points)
    return (f"p99.9 {statistics.median(tails):.1f} ms in the median second, "
            f"{min(tails):.1f} in the best, {max(tails):.1f} in the worst; {rate:,.0f} SETs per second")


def draw(found, path):
    matplotlib.rcParams.update({"svg.hashsalt": "kindred", "font.family": "sans-serif"})
    figure, (tails, rates) = pyplot.subplots(2, figsize=(7.5, 5.5), sharex=True,
                                             gridspec_kw={"height_ratios": (2.5, 1)})
    for colour, (name, points) in zip(COLOURS, found.items()):
        seconds = range(1, len(points) + 1)
        tails.plot(seconds, [point["p999_us"] / 1000 for point in points], color=colour, label=name)
        rates.plot(seconds, [point["ops_per_s"] / 1000 for point in points], color=colour)
    tails.set_title("99.9th percentile of writes, three nodes, all synced", fontsize=11)
    tails.set_ylabel("milliseconds")
    tails.margins(y=0.25)
    tails.legend(frameon=False, loc="upper left")
    rates.set_ylabel("thousand SETs\na second")
    rates.set_xlabel("seconds")
    for axes in (tails, rates):
        axes.set_ylim(bottom=0)
        axes.spines[["top", "right"]].set_visible(False)
        axes.grid(alpha=0.25)
    figure.tight_layout()
    figure.savefig(path, format="svg", metadata={"Date": None})


def main():
    parser = argparse.ArgumentParser(prog="./kindred bench buffer", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=int, default=45, help="run time for each cluster")
    parser.add_argument("--save", action="store_true", help=f"redraw {PICTURE.name}")
    options = parser.parse_args()
    found = {}
    for name, directives in SUBJECTS.items():
        found[name] = run(directives, options.seconds)
        print(f"{name}: {summary(found[name])}", flush=True)
    if options.save:
        draw(found, PICTURE)


if __name__ == "__main__":
    main()
