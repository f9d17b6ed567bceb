# SPDX-License-Identifier: Apache-2.0
"""Loads that make many names. Each judges what is left after its end, or after a kill."""
import errno
import itertools
import multiprocessing
import os
import random
import tarfile

from lab import sh


def content(number):
    return (b"%d " % number) * random.Random(number).choice([1, 50, 500, 5000])


def read(path):
    with open(path, "rb") as file:
        return file.read()


def read_unless_incomplete(path):
    """None if the file cannot be opened because its writer died before it stored the data."""
    try:
        file = open(path, "rb")
    except OSError as error:
        assert error.errno == errno.EIO, error
        assert os.stat(path).st_size > 0, "tar would archive it as empty"
        return None
    with file:
        return file.read()


def check_copies(names, place):
    """A closed file is whole or fails to open. Only the last one may have been open at the kill."""
    for name in names:
        if os.path.isfile(f"source/{name}"):
            whole, found = read(f"source/{name}"), read_unless_incomplete(f"{place}/{name}")
            assert found in (whole, None) or (name == names[-1] and whole.startswith(found)), name


def prefix_of(names, place):
    there = [os.path.exists(f"{place}/{name}") for name in names]
    assert there == sorted(there, reverse=True), f"a gap at {names[there.index(False)]}"
    return there


def prepare(files):
    Spool.MAILS = files * 6 // 10
    for number in range(files):
        os.makedirs(f"source/{number // 25}", exist_ok=True)
        with open(f"source/{number // 25}/{number}", "wb") as file:
            file.write(content(number))
    sh("""tar cf source.tar -C source . && cd source && git init -q && git add -A
          git -c user.name=A -c user.email=a@b commit -qm all""")


class Tar:
    def run(self, place):
        sh(f"tar xf source.tar -C {place}")

    def check_whole(self, place):
        sh(f"diff -r -x .git source {place}")

    def check_prefix(self, place):
        with tarfile.open("source.tar") as archive:
            names = archive.getnames()
        check_copies(list(itertools.compress(names, prefix_of(names, place))), place)


class Git:
    def run(self, place):
        sh(f"git clone -q --no-local source {place}")

    def check_whole(self, place):
        sh(f"diff -r -x .git source {place} && git -C {place} fsck")

    def check_prefix(self, place):
        """Git syncs its pack, checks files out in the order of their names, and ends its index."""
        names = sh("git -C source ls-files").split()
        there = prefix_of(names, place)
        check_copies(list(itertools.compress(names, there)), place)
        assert there[-1] or not os.path.exists(f"{place}/.git/index")
        if there[0]:
            sh(f"git verify-pack {place}/.git/objects/pack/*.idx")


class Spool:
    """Mail goes from tmp to new, and some is removed. `last` is replaced, and never synced."""
    MAILS = None  # set by prepare()

    def __init__(self):
        self.synced = multiprocessing.RawValue("q", -1)

    def run(self, place):
        os.mkdir(f"{place}/tmp")
        os.mkdir(f"{place}/new")
        for mail in range(self.MAILS):
            for name, to in ((mail, f"new/{mail}"), ("last", "new/last")):
                with open(f"{place}/tmp/{name}", "wb", 0) as file:
                    file.write(content(mail))
                    if name == mail and mail % 20 == 0:
                        os.fsync(file.fileno())
                        self.synced.value = mail
                os.rename(f"{place}/tmp/{name}", f"{place}/{to}")
            if mail % 3 == 2:
                os.unlink(f"{place}/new/{mail - 1}")

    def check_whole(self, place):
        self.synced.value = self.MAILS
        for mail in self.check_prefix(place):
            assert read(f"{place}/new/{mail}") == content(mail), mail

    def check_prefix(self, place):
        names = os.listdir(f"{place}/new") if os.path.exists(f"{place}/new") else []
        mails = sorted(int(name) for name in names if name != "last")
        end = mails[-1] + 1 if mails else 0
        assert end >= self.synced.value, f"{end} mails are left, {self.synced.value} were synced"
        kept = [mail for mail in range(end) if mail % 3 != 1 or (mail >= end - 2 and mail in mails)]
        assert mails == kept, sorted(set(mails) ^ set(kept))
        for mail in mails:
            found = read_unless_incomplete(f"{place}/new/{mail}")
            assert found == content(mail) or (mail % 20 != 0 and found is None), mail
        if end > 2:
            assert read(f"{place}/new/last") in (content(end - 1), content(end - 2)), end
        return mails


LOADS = [Tar, Git, Spool]
