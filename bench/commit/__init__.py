# SPDX-License-Identifier: Apache-2.0
"""The processor time and system calls of a commit, against an empty replicated file system."""
