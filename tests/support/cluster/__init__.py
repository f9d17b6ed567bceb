# SPDX-License-Identifier: Apache-2.0
"""Hosts, networks and daemons for the tests and the benchmarks. See README.md."""
