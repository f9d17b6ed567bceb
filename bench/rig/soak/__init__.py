# SPDX-License-Identifier: Apache-2.0
"""The rig's `soak` command: a long, verified, mixed load."""
