# SPDX-License-Identifier: Apache-2.0
"""Benchmarks on emulated hosts with slow links and slow disks."""
