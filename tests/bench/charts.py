# SPDX-License-Identifier: Apache-2.0
"""Draws the results of `compare` as SVG bar charts."""
import pathlib
from collections.abc import Callable
from xml.etree import ElementTree

from loads import GROUPS, WORKLOADS
from measure import Result
from report import by_workload, cpu_us, median

SERIES = {"lightcone": ("Lightcone", "#0072b2"), "baseline": ("Lightcone baseline", "#9ecae9"), "etcd": ("etcd", "#e69f00")}
WIDTH, MARGIN, LEFT, BAR_WIDTH, BAR_HEIGHT = 720, 16, 220, 420, 17


def draw(title: str, rows: list[Result], value: Callable[[Result], float]) -> str:
    svg = ElementTree.Element("svg", {"xmlns": "http://www.w3.org/2000/svg", "role": "img", "font-family": "sans-serif", "font-size": "12"})

    def add(tag: str, text: str = "", **attributes: object) -> None:
        ElementTree.SubElement(svg, tag, {name.replace("_", "-"): str(item) for name, item in attributes.items()}).text = text

    add("title", title)
    add("rect", width="100%", height="100%", fill="white")
    add("text", title, x=MARGIN, y=26, font_size=15, font_weight="bold")
    add("text", "Each workload has its own scale, starting at zero.", x=MARGIN, y=44, fill="#555")
    for i, target in enumerate(dict.fromkeys(row["target"] for row in rows)):
        add("rect", x=LEFT + 150 * i, y=58, width=12, height=12, fill=SERIES[target][1])
        add("text", SERIES[target][0], x=LEFT + 150 * i + 17, y=68)
    y = 86
    for (load, outstanding), targets in by_workload(rows).items():
        add("text", WORKLOADS[load].title, x=MARGIN, y=y + 12, font_size=13)
        add("text", f"{outstanding} in flight", x=MARGIN, y=y + 28, fill="#555")
        longest = max(map(value, targets.values()))
        for i, (target, row) in enumerate(targets.items()):
            width = round(BAR_WIDTH * value(row) / longest)
            add("rect", x=LEFT, y=y + i * BAR_HEIGHT, width=width, height=BAR_HEIGHT - 2, fill=SERIES[target][1])
            add("text", f"{value(row):,.0f}", x=LEFT + width + 6, y=y + i * BAR_HEIGHT + 12)
        y += max(2, len(targets)) * BAR_HEIGHT + 14
    svg.attrib.update(width=str(WIDTH), height=str(y), viewBox=f"0 0 {WIDTH} {y}")
    ElementTree.indent(svg)
    return ElementTree.tostring(svg, encoding="unicode") + "\n"


def write(rows: list[Result], directory: pathlib.Path) -> None:
    """Writes each chart for which a workload has run."""
    def rate(row: Result) -> float:
        return median(row, "ops_s")

    writes = [*GROUPS["ratios"], "transfer-gets", "transfer-hot", "transfer-hot-library", "transfer-add", "zipf", "zipf-library",
              "put-random-ids", "put2-random-ids"]
    directory.mkdir(parents=True, exist_ok=True)
    for name, title, loads, value in (
            ("writes", "Commits per second (higher is better)", writes, rate),
            ("reads", "Reads per second (higher is better)", [*GROUPS["reads"], "get-offload", "get-unary", "get10"], rate),
            ("applications", "Operations per second (higher is better)", [*GROUPS["ycsb"], "tpcc"], rate),
            ("cpu", "Server CPU per commit in µs, all nodes (lower is better)", writes, cpu_us)):
        if shown := [row for load in loads for row in rows if row["load"] == load and row["target"] in SERIES]:
            (directory / f"{name}.svg").write_text(draw(title, shown, value), encoding="utf-8")
