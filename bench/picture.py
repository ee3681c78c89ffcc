"""Charts the CPU time per operation and the throughput of each server, and the results of faults."""

import pathlib
import statistics

import matplotlib

matplotlib.use("svg")
import matplotlib.pyplot as pyplot  # noqa: E402

VALUE_BYTES = 100
COLOURS = {"set": "#33658a", "get": "#f6ae2d", "kindred": "#5b9bd0", "redis": "#f6ae2d"}


def panel(axes, rows, pipeline, figure, scale, title):
    """Draws a SET bar and a GET bar for each combination of server and client."""
    chosen = [row for row in rows
              if row["pipeline"] == pipeline and row["value_bytes"] == VALUE_BYTES]
    labels = list(dict.fromkeys(label(row) for row in chosen))
    for offset, command in ((0.2, "set"), (-0.2, "get")):
        values = {label(row): row[figure] / scale for row in chosen if row["command"] == command}
        places = [place for place, name in enumerate(labels) if name in values]
        bars = axes.barh([len(labels) - 1 - place + offset for place in places],
                         [values[labels[place]] for place in places], height=0.38,
                         color=COLOURS[command], label=command.upper())
        axes.bar_label(bars, fmt="%.1f", fontsize=7, padding=2)
    axes.set_yticks([len(labels) - 1 - place for place in range(len(labels))], labels, fontsize=8)
    axes.set_title(title, fontsize=10)
    axes.spines[["top", "right"]].set_visible(False)
    axes.margins(x=0.15)


def label(row):
    return row["server"] if row["client"] == "plain" else f"{row['server']}, {row['client']}"


def draw(rows, path):
    path = pathlib.Path(path)
    path.parent.mkdir(parents=True, exist_ok=True)
    matplotlib.rcParams.update({"svg.hashsalt": "kindred", "font.family": "sans-serif"})
    figure, axes = pyplot.subplots(2, 2, figsize=(13, 10))
    for column, pipeline in enumerate((1, 16)):
        panel(axes[0][column], rows, pipeline, "cpu_us", 1,
              f"CPU µs an operation, all servers, pipelines of {pipeline}")
        panel(axes[1][column], rows, pipeline, "ops_per_s", 1000,
              f"thousand operations a second, pipelines of {pipeline}")
    axes[0][0].legend(fontsize=8, frameon=False)
    figure.tight_layout()
    figure.savefig(path, format="svg", metadata={"Date": None})


def outage_panel(axes, rows, figure, number_format):
    """Draws the median of each setup's runs as a bar, and their range as a line."""
    for place, (name, runs) in enumerate(rows.items()):
        values = [run[figure] for run in runs]
        median = statistics.median(values)
        axes.barh(place, median, height=0.65, color=COLOURS["kindred" if name.startswith("Kindred") else "redis"])
        axes.hlines(place, min(values), max(values), color="black", linewidth=1)
        axes.annotate(number_format.format(median), (max(values), place), xytext=(5, 0), textcoords="offset points", va="center")
    axes.set_yticks(range(len(rows)), rows)
    axes.set_ylim(len(rows) - 0.4, -0.6)
    axes.set_xticks([])
    axes.tick_params(left=False)
    axes.spines[["top", "right", "bottom"]].set_visible(False)
    axes.margins(x=0.2)


def draw_outages(faults, path):
    """`faults` holds the results of outage.measure() by fault and setup."""
    matplotlib.rcParams.update({"svg.hashsalt": "kindred", "font.family": "sans-serif"})
    figure, axes = pyplot.subplots(len(faults), 2, figsize=(9, 4.5), sharex="col", sharey="row", layout="constrained")
    figure.get_layout_engine().set(h_pad=0.1, w_pad=0.1)
    for (lost, waited), (fault, rows) in zip(axes, faults.items()):
        outage_panel(lost, rows, "lost", "{:,.0f}")
        outage_panel(waited, rows, "outage_s", "{:.2f} s")
        lost.set_title("Acknowledged writes lost", loc="left", fontsize=11)
        waited.set_title("Time without service", loc="left", fontsize=11)
        lost.annotate(f"The primary is {fault}", (0, 1), xycoords="axes fraction", xytext=(-7, 6), textcoords="offset points",
                      ha="right", fontsize=11, weight="bold")
    figure.supxlabel("Bars and numbers are medians. Lines show the range of the runs.", fontsize=8)
    figure.savefig(path, format="svg", metadata={"Date": None})
