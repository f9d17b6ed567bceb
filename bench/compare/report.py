# SPDX-License-Identifier: Apache-2.0
"""Prints the medians of results as Markdown tables."""

from collections import defaultdict
from collections.abc import Callable, Iterable
from statistics import median

from .means import means
from .results import Result


def abbreviate(value: float) -> str:
    if value >= 10_000:
        return f"{value / 1000:.{0 if value >= 100_000 else 1}f}k"
    return f"{value:.{0 if value >= 100 else 1 if value >= 1 else 2}f}"


def print_table(title: str, header: list[str], rows: Iterable[list[str]]) -> None:
    print(f"{title}\n\n| {' | '.join(header)} |")
    print("|---|" + "--:|" * (len(header) - 1))
    for row in rows:
        print(f"| {' | '.join(row)} |")
    print()


def throughputs(rounds: list[Result]) -> list[float]:
    return [result["value"] for result in rounds if result["value"] > 0]


def timed_out(rounds: list[Result]) -> bool:
    return any(result.get("timeout") for result in rounds)


def median_cell(rounds: list[Result], reference: list[Result]) -> str:
    if not rounds:
        return "-"
    if not (values := throughputs(rounds)):
        seconds = min(result["secs"] for result in rounds)
        return f"> {seconds:.0f} s" if timed_out(rounds) else "failed"
    text = abbreviate(median(values)) + ("!" if any(result["errors"] for result in rounds) else "")
    if rounds is not reference and (reference_values := throughputs(reference)):
        text += f" ({median(values) / median(reference_values):.2f})"
    return text


def range_cell(rounds: list[Result]) -> str:
    if not (values := throughputs(rounds)):
        return "-"
    return f"{abbreviate(min(values))}-{abbreviate(max(values))} ({len(values)})"


def latency_cell(rounds: list[Result]) -> str:
    if not (timed := [result for result in rounds if result["p50_us"] > 0]):
        return "-"
    p50 = median(result["p50_us"] for result in timed)
    p99 = median(result["p99_us"] for result in timed)
    return f"{p50 / 1000:.2f} / {p99 / 1000:.2f}"


def processor_cell(rounds: list[Result]) -> str:
    if not (costs := [result["cpu_s"] / result["n"] for result in rounds if result["value"] > 0]):
        return "-"
    milliseconds = median(costs) * 1000
    return f"{milliseconds:.{3 if milliseconds < 1 else 2}f}"


DETAILS: dict[str, Callable[[list[Result]], str]] = {
    "Range of the rounds (number of rounds).": range_cell,
    "Latency of one operation, p50 / p99 in ms (medians of the rounds).": latency_cell,
    "Processor time of the whole machine in ms per operation, or per MiB for seq_* (medians).":
        processor_cell,
}


class Report:
    def __init__(self, results: list[Result], order: str = "") -> None:
        self.results = results
        self.units = {result["w"]: result["unit"] for result in results}
        self.targets = list(dict.fromkeys(result["label"] for result in results))
        if order:
            self.targets = [name for name in order.split(",") if name in self.targets]
        self.rounds: defaultdict[tuple[str, str], list[Result]] = defaultdict(list)
        for result in results:
            self.rounds[result["w"], result["label"]].append(result)

    def print_medians(self, reference: str) -> None:
        has_reference = reference in self.targets
        rows = []
        for workload, unit in self.units.items():
            baseline = self.rounds[workload, reference] if has_reference else []
            cells = [median_cell(self.rounds[workload, name], baseline) for name in self.targets]
            rows.append([workload, unit, *cells])
        ratio = f" (ratio to {reference})" if has_reference else ""
        title = f"Median of the rounds{ratio}; higher is better."
        print_table(title, ["workload", "unit", *self.targets], rows)
        self.print_means(reference)
        for (workload, name), rounds in self.rounds.items():
            errors = sum(result["errors"] for result in rounds)
            timeout = ", timed out" if timed_out(rounds) else ""
            if errors or timeout:
                print(f"! {name} {workload}: {errors} errors{timeout}\n")

    def print_means(self, reference: str) -> None:
        rows = [
            [title, *(f"{ratios[name]:.2f}" for name in self.targets)]
            for title, ratios in means(self.results, self.targets, reference)
        ]
        if rows:
            print_table(f"Geometric means of the ratios to {reference}.", ["", *self.targets], rows)

    def print_details(self) -> None:
        for title, cell in DETAILS.items():
            rows = []
            for workload in self.units:
                cells = [cell(self.rounds[workload, name]) for name in self.targets]
                if set(cells) != {"-"}:
                    rows.append([workload, *cells])
            print_table(title, ["workload", *self.targets], rows)
