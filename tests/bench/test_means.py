# SPDX-License-Identifier: Apache-2.0
"""The workloads that the means of compare and chart cover."""

import pytest

from bench.chart.sections import compare_section
from bench.compare.means import means
from bench.compare.report import Report
from bench.compare.results import Result


def results(group: str, **ratios: float) -> list[Result]:
    return [
        Result(label=label, w=name, group=group, unit="ops/s", value=value, n=1, secs=1, p50_us=0,
               p99_us=0, errors=0, cpu_s=0)
        for name, ratio in ratios.items() for label, value in (("ours", 10 * ratio), ("peer", 10))
    ]


def our_means(measured: list[Result], reference: str = "peer") -> dict[str, float]:
    found = means(measured, ["ours", "peer"], reference)
    return {mean.title: round(mean.ratios["ours"], 6) for mean in found}


def test_chart_and_report_count_existing_directories(capsys: pytest.CaptureFixture[str]) -> None:
    measured = results("meta", create_1t=8) + results("existing", existing_create=0.5)
    section = compare_section(measured, {"ours": "Ours", "peer": "Peer"}, "peer")
    assert section.rows[0].cells["Ours"].text == "2.00"
    Report(measured).print_medians("peer")
    assert "| Mean of 2 workloads | 2.00 | 1.00 |" in capsys.readouterr().out


def test_programs_and_others_have_their_own_means() -> None:
    measured = results("meta", a=1, b=1) + results("programs", c=2, d=8)
    assert our_means(measured) == {
        "Mean of 4 workloads": 2, "Mean of 2 programs": 4, "Mean of 2 others": 1,
    }


def test_remount_counts_only_without_its_cold_workload() -> None:
    measured = results("meta", stat_cold_1t=2, stat_remount_1t=100, ls_l_remount=8)
    assert our_means(measured) == {"Mean of 2 workloads": 4}


def test_failed_workload_does_not_count() -> None:
    assert our_means(results("meta", a=2, b=8, c=0)) == {"Mean of 2 workloads": 4}


def test_no_mean_without_the_reference() -> None:
    assert our_means(results("meta", a=2), "absent") == {}
