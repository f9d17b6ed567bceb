# SPDX-License-Identifier: Apache-2.0
"""The load of shutdowns.py, run on a host.

    writer.py write LEDGERS SECONDS DIR…   write in each DIR until SECONDS after SIGTERM
    writer.py verify LEDGERS DIR           compare the files of all runs with their ledgers

It never syncs. A local ledger gets a line for each acknowledged write. Only the first DIR is kept
busy, so that nothing but the order of the shutdown protects the others from an early unmount.
"""
import hashlib
import os
import signal
import sys
import time
import uuid


def content(name, offset, size):
    return hashlib.shake_128(f"{name} {offset}".encode()).digest(size)


def write(ledgers, seconds, *mounts):
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM, signal.SIGHUP])
    run = uuid.uuid4().hex
    log = open(f"{mounts[0]}/{run}.log", "wb", 0)
    ledger = open(f"{ledgers}/{run}", "w", 1)

    def append(file, name, size):
        offset = file.tell()
        assert file.write(content(name, offset, size)) == size
        print(name, offset, size, file=ledger)

    while not signal.sigtimedwait([signal.SIGTERM], 0.05):
        append(log, f"{run}.log", 3000)
    time.sleep(float(seconds))
    append(log, f"{run}.log", 3000)
    log.close()
    for number, mount in enumerate(mounts):
        os.mkdir(f"{mount}/{run}.{number}")  # in a new directory, close does not wait
        name = f"{run}.{number}/state"
        with open(f"{mount}/{name}", "wb", 0) as file:
            append(file, name, 2 << 20)
    print("finished", file=ledger)


def verify(ledgers, mount):
    count = 0
    for run in os.listdir(ledgers):
        with open(f"{ledgers}/{run}") as ledger:
            *writes, last = ledger.read().splitlines()
        assert last == "finished", f"the writer {run} failed or was killed after: {last}"
        files = {}
        for name, offset, size in map(str.split, writes):
            files.setdefault(name, []).append(content(name, offset, int(size)))
        for name, pieces in files.items():
            with open(f"{mount}/{name}", "rb") as file:
                found, expected = file.read(), b"".join(pieces)
            assert found == expected, f"{name} differs; {len(found)} of {len(expected)} bytes"
        count += len(writes)
    print(count)


(write if sys.argv[1] == "write" else verify)(*sys.argv[2:])
