# SPDX-License-Identifier: Apache-2.0
"""A line of the report: one figure over another, both measured in every round."""
import dataclasses
import statistics
from collections.abc import Callable, Sequence
from typing import TypeVar

from measure import Result

T = TypeVar("T")
HEADER = f"{'load':<56}{'measured':>12}{'beside':>12}  {'':<20}{'ratio':>7}  {'range':<14}goal"


@dataclasses.dataclass
class Ratio:
    load: str
    versus: str
    ours: list[Result]
    theirs: list[Result]
    goal: float | None = None
    field: str = "ops_s"  # a rate (_s), whose goal is a minimum, or a time (_us) or memory (_mib), whose goal is a maximum
    note: str = ""

    @property
    def is_cost(self) -> bool:
        return self.field.endswith(("_us", "_mib"))

    @property
    def values(self) -> list[float]:
        return [ours[self.field] / theirs[self.field] for ours, theirs in zip(self.ours, self.theirs, strict=True)]

    @property
    def value(self) -> float:
        return statistics.median(self.values)

    @property
    def missed(self) -> bool:
        return self.goal is not None and (self.value > self.goal if self.is_cost else self.value < self.goal)

    def figure(self, results: list[Result]) -> str:
        middle = median(results, self.field)
        if self.field.endswith("_us"):
            return f"{middle:.1f} us" if middle < 1000 else f"{middle / 1000:,.1f} ms"
        return f"{middle:,.0f} MiB" if self.is_cost else f"{middle:,.0f}/s"

    def __str__(self) -> str:
        goal = "" if self.goal is None else f"{'<=' if self.is_cost else '>='} {self.goal:<5}{'MISSED' if self.missed else 'met'}"
        return (f"{self.load:<56}{self.figure(self.ours):>12}{self.figure(self.theirs):>12}  {self.versus:<20}{self.value:7.2f}"
                f"  {f'{min(self.values):.2f}-{max(self.values):.2f}':<13} {goal:<16}{self.note}").rstrip()


def median(results: list[Result], field: str) -> float:
    return float(statistics.median(result[field] for result in results))


def rotate(sides: Sequence[Callable[[], T]], rounds: int) -> list[list[T]]:
    """Returns the results of each side. The sides take turns at going first."""
    results: list[list[T]] = [[] for _ in sides]
    for first in range(rounds):
        for side in (number % len(sides) for number in range(first, first + len(sides))):
            results[side].append(sides[side]())
    return results


def alternate(ours: Callable[[], T], theirs: Callable[[], T], rounds: int) -> tuple[list[T], list[T]]:
    first, second = rotate([ours, theirs], rounds)
    return first, second
