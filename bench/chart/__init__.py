# SPDX-License-Identifier: Apache-2.0
"""A chart and tables of the results of compare and of the rig."""
