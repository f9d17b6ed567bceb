# SPDX-License-Identifier: Apache-2.0
"""The search for secrets. Each suite whose cluster has keys ends with it."""
import base64
import glob
import os
import re

TOKEN = re.compile(rb"lfs1\.[a-z]+\.\d+\.\d+\.[\w-]{22}\.([\w-]{43})")
PIECE, OVERLAP = 1 << 20, 256
BULK_DATA = {"home", "wal", "ballast"}  # on the disk of a chunkd, beside its `identity`
ZEROS = bytes(PIECE + OVERLAP)
TEXT_LENGTH = 43  # of a secret in base64; in hex it is longer, and its bytes are shorter
IS_TEXT = bytes(bool(re.match(rb"[\w-]", bytes([byte]))) for byte in range(256))


def spellings(keys):
    """Each secret of the key files below `keys`: as in a token, as its bytes, and in hex."""
    for path in glob.glob(keys + "/**/*.key", recursive=True):
        with open(path, "rb") as file:
            for text in TOKEN.findall(file.read()):
                raw = base64.urlsafe_b64decode(text + b"=")
                yield from (text, raw, raw.hex().encode())


def files_below(top, left_out, search_data=True):
    for directory, inner, names in os.walk(top):
        if not search_data and "identity" in names and "home" in inner:
            inner[:], names = set(inner) - BULK_DATA, set(names) - BULK_DATA
        inner[:] = [name for name in inner if f"{directory}/{name}" not in left_out]
        paths = (f"{directory}/{name}" for name in names)
        yield from (path for path in paths
                    if path not in left_out and not os.path.islink(path) and os.path.isfile(path))


def pieces(path):
    """Without the holes. Daemons run meanwhile, so a file or a process may be gone."""
    try:
        with open(path, "rb", 0) as file:
            if path.startswith("/proc/"):
                yield file.read()
                return
            at = 0
            while True:
                at = file.seek(at, os.SEEK_DATA)  # fails behind the last byte
                yield os.pread(file.fileno(), PIECE + OVERLAP, at)
                at += PIECE
    except OSError:
        return


def holds(path, secrets):
    """Most pieces are zeros or have no long word, which saves most of the searches."""
    binary = [secret for secret in secrets if len(secret) < TEXT_LENGTH]
    for piece in pieces(path):
        if ZEROS.startswith(piece):
            continue
        has_word = b"\1" * TEXT_LENGTH in piece.translate(IS_TEXT)
        if has_word and TOKEN.search(piece):
            return True
        if any(secret in piece for secret in (secrets if has_word else binary)):
            return True
    return False


def check(keys, top, pids, left_out=(), search_data=True):
    """Only the directory `keys` may hold a secret: no log, data, core or backup below `top`, and no
    command line, environment or mount table of these processes. Without `search_data`, the files
    in which chunkds store chunks are skipped."""
    secrets = set(spellings(keys))
    with open("/proc/mounts", encoding="utf-8") as table:
        mounts = [row.split()[1] for row in table if row.split()[2].startswith("fuse")]
    paths = [f"/proc/{pid}/{name}" for pid in pids for name in ("cmdline", "environ", "mountinfo")]
    paths += files_below(top, {keys, *mounts, *left_out}, search_data)
    found = [path for path in paths if holds(path, secrets)]
    assert not found, f"a secret lies in {found}"
    return len(secrets) // 3, len(paths)
