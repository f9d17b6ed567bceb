# SPDX-License-Identifier: Apache-2.0
"""Real programs as workloads, for compare, the rig and the cases."""
