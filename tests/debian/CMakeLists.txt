# SPDX-License-Identifier: Apache-2.0
# It builds its own clone, and has its own label so that it needs no program of this build.
lumeo_test(debian_13 distribution LONG debian-13 COMMAND tests/debian/run trixie)
