#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Copies a tree into a LumeoFS cluster or out of it, without a mount: directories, files and
symbolic links, with their permissions and times of modification. TO must not exist.

    copy_tree.py HOST[,HOST...][:/PATH] in|out FROM TO [KEY_FILE]

Nothing here knows of failures in the cluster: calls wait while a new leader is elected.
ctypes gives up the interpreter's lock for each call, so threads could share the connection.
"""
import contextlib
import ctypes
import os
import stat
import sys
from ctypes import POINTER, c_char_p, c_int, c_int64, c_size_t, c_uint32, c_uint64, c_void_p

NOFOLLOW, SET_MODE, SET_MTIME = 0x01, 0x04, 0x80
PIECE = 1 << 20


class Attr(ctypes.Structure):
    _fields_ = [("ino", c_uint64), ("size", c_uint64), ("allocated", c_uint64),
                ("atime_ns", c_int64), ("mtime_ns", c_int64), ("ctime_ns", c_int64),
                ("mode", c_uint32), ("nlink", c_uint32), ("uid", c_uint32), ("gid", c_uint32),
                ("reserved", c_uint64 * 4)]


class Entry(ctypes.Structure):
    _fields_ = [("attr", Attr), ("name", ctypes.c_char * 256)]


library = ctypes.CDLL("liblumeofs.so.0")
library.lumeofs_last_error.restype = c_char_p


def declare(name, *parameters):
    """A function of lumeofs.h that raises OSError for a negative result."""
    def check(result, _function, arguments):
        if result < 0:
            path = [os.fsdecode(one) for one, kind in zip(arguments, parameters)
                    if kind is c_char_p and one][:1]
            raise OSError(-result, library.lumeofs_last_error().decode(errors="replace"), *path)
        return result

    function = library["lumeofs_" + name]
    function.argtypes, function.restype, function.errcheck = parameters, c_int64, check
    return function


connect = declare("connect", c_char_p, c_char_p, c_char_p)
disconnect = declare("disconnect", c_int64)
get_attr = declare("stat", c_int64, c_char_p, c_int, POINTER(Attr))
set_attr = declare("setattr", c_int64, c_char_p, c_int, POINTER(Attr))
list_page = declare("list", c_int64, c_char_p, POINTER(c_uint64), POINTER(Entry), c_size_t)
mkdir = declare("mkdir", c_int64, c_char_p, c_uint32)
symlink = declare("symlink", c_int64, c_char_p, c_char_p)
readlink = declare("readlink", c_int64, c_char_p, c_void_p, c_size_t)
open_file = declare("open", c_int64, c_char_p, c_int, c_uint32)
read = declare("read", c_int64, c_int64, c_void_p, c_size_t, c_uint64)
write = declare("write", c_int64, c_int64, c_void_p, c_size_t, c_uint64)
close = declare("close", c_int64, c_int64)
buffer = ctypes.create_string_buffer(PIECE)


@contextlib.contextmanager
def opened(fs, path, flags):
    file = open_file(fs, path, flags, 0o600)
    try:
        yield file
    finally:
        close(fs, file)  # now it is durable


def names(fs, path):
    cursor, page = c_uint64(0), (Entry * 64)()
    while count := list_page(fs, path, cursor, page, len(page)):
        yield from (entry.name for entry in page[:count])


def say(path):
    sys.stdout.buffer.write(path + b"\n")
    sys.stdout.buffer.flush()


def copy_in(fs, source, target):
    info, fields = os.lstat(source), SET_MODE | SET_MTIME
    if stat.S_ISDIR(info.st_mode):
        mkdir(fs, target, 0o700)
        for name in os.listdir(source):
            copy_in(fs, source + b"/" + name, target + b"/" + name)
    elif stat.S_ISLNK(info.st_mode):
        symlink(fs, os.readlink(source), target)
        fields = NOFOLLOW | SET_MTIME
    elif stat.S_ISREG(info.st_mode):
        flags, offset = os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0
        with open(source, "rb") as local, opened(fs, target, flags) as file:
            while data := local.read(PIECE):
                offset += write(fs, file, data, len(data), offset)
    else:
        raise OSError(f"{os.fsdecode(source)} is no file, directory or symbolic link")
    set_attr(fs, target, fields, Attr(mode=info.st_mode & 0o777, mtime_ns=info.st_mtime_ns))
    say(target)


def copy_out(fs, source, target):
    attr = Attr()
    get_attr(fs, source, NOFOLLOW, attr)
    if stat.S_ISDIR(attr.mode):
        os.mkdir(target, 0o700)
        for name in names(fs, source):
            copy_out(fs, source + b"/" + name, target + b"/" + name)
    elif stat.S_ISLNK(attr.mode):
        readlink(fs, source, buffer, PIECE)
        os.symlink(buffer.value, target)
    else:
        with opened(fs, source, os.O_RDONLY) as file, open(target, "xb") as local:
            while size := read(fs, file, buffer, PIECE, local.tell()):
                local.write(memoryview(buffer)[:size])
    if not stat.S_ISLNK(attr.mode):
        os.chmod(target, attr.mode & 0o777)
    os.utime(target, ns=(attr.atime_ns, attr.mtime_ns), follow_symlinks=False)
    say(target)


def main(cluster, way, source, target, key_file=None):
    fs = connect(cluster, key_file, None)
    try:
        (copy_in if way == b"in" else copy_out)(fs, source, target)
    finally:
        disconnect(fs)


if __name__ == "__main__":
    if len(sys.argv) not in (5, 6) or sys.argv[2] not in ("in", "out"):
        sys.exit("usage: copy_tree.py HOST[,HOST...][:/PATH] in|out FROM TO [KEY_FILE]")
    try:
        main(*map(os.fsencode, sys.argv[1:]))
    except OSError as error:
        sys.exit(f"copy_tree.py: {error}")
