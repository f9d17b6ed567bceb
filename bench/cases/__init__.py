# SPDX-License-Identifier: Apache-2.0
"""Workloads of real sites on the rig, each with a target."""
