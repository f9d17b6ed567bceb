# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
# Sourced by every program case. A case is called with one argument, an empty directory of the
# file system under test; SCRATCH is an empty local directory. Exit status 0 is success, 77 means
# that the case cannot run here.
set -euo pipefail
[ $# -eq 1 ] || { echo "usage: $0 EMPTY_DIRECTORY" >&2; exit 2; }
dir=$(realpath "$1")
if [ -z "${SCRATCH:-}" ]; then
    SCRATCH=$(mktemp -d)
    trap 'rm -rf "$SCRATCH"' EXIT
fi
fail() {
    echo "$*" >&2
    exit 1
}
need() {
    local program
    for program in "$@"; do
        command -v "$program" >/dev/null || { echo "$program is not installed"; exit 77; }
    done
}
# same EXPECTED FOUND WHAT
same() { [ "$1" = "$2" ] || fail "$3: expected $1, found $2"; }
# The next reads below the case's directory reach the file system.
evict=$(realpath "$(dirname "$0")/../evict")
drop_caches() { "$evict" "$dir"; }
seed=${LUMEO_SEED:-0}
RANDOM=$seed
echo "seed $seed"
random_bytes() { # COUNT
    python3 -c 'import random, sys
sys.stdout.buffer.write(random.Random(sys.argv[1]).randbytes(int(sys.argv[2])))' "$seed" "$1"
}
