# SPDX-License-Identifier: Apache-2.0
"""Benchmarks of mounted file systems. Run them with `scripts/dev bench`."""
