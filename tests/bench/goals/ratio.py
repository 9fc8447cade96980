# SPDX-License-Identifier: Apache-2.0
"""A line of the report: one figure over another, both measured in every round."""
import dataclasses
import statistics
from collections.abc import Callable
from typing import TypeVar

from measure import Result

T = TypeVar("T")
HEADER = f"{'load':<38}{'measured':>12}{'beside':>12}  {'':<18}{'ratio':>7}  {'range':<14}goal"


@dataclasses.dataclass
class Ratio:
    load: str
    versus: str
    ours: list[Result]
    theirs: list[Result]
    goal: float | None = None
    field: str = "ops_s"  # a rate, whose goal is a minimum, or a latency in microseconds, whose goal is a maximum
    note: str = ""

    @property
    def is_latency(self) -> bool:
        return self.field.endswith("_us")

    @property
    def values(self) -> list[float]:
        return [ours[self.field] / theirs[self.field] for ours, theirs in zip(self.ours, self.theirs, strict=True)]

    @property
    def value(self) -> float:
        return statistics.median(self.values)

    @property
    def missed(self) -> bool:
        return self.goal is not None and (self.value > self.goal if self.is_latency else self.value < self.goal)

    def figure(self, results: list[Result]) -> str:
        middle = median(results, self.field)
        return f"{middle / 1000:.1f} ms" if self.is_latency else f"{middle:,.0f}/s"

    def __str__(self) -> str:
        goal = "" if self.goal is None else f"{'<=' if self.is_latency else '>='} {self.goal:<5}{'MISSED' if self.missed else 'met'}"
        return (f"{self.load:<38}{self.figure(self.ours):>12}{self.figure(self.theirs):>12}  {self.versus:<18}{self.value:7.2f}"
                f"  {f'{min(self.values):.2f}-{max(self.values):.2f}':<13} {goal:<16}{self.note}").rstrip()


def median(results: list[Result], field: str) -> float:
    return float(statistics.median(result[field] for result in results))


def alternate(ours: Callable[[], T], theirs: Callable[[], T], rounds: int) -> tuple[list[T], list[T]]:
    """Returns the results of both sides, which take turns at going first."""
    results: tuple[list[T], list[T]] = [], []
    for number in range(rounds):
        for side in (1, 0) if number % 2 else (0, 1):
            results[side].append((ours, theirs)[side]())
    return results
