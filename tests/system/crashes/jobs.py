# SPDX-License-Identifier: Apache-2.0
"""Scripts whose output and files depend only on $SEED. Each starts in an empty directory.

$OTHER is the same directory through a second mount, and $LOCAL is on another file system."""
import glob
import hashlib
import os
import stat
import subprocess
from pathlib import Path

from lab import sh

HERE = os.path.dirname(os.path.abspath(__file__))
POSTGRES = max(glob.glob("/usr/lib/postgresql/*/bin/initdb"), default="").removesuffix("/initdb")
AS_NOBODY = "setpriv --reuid nobody --regid nogroup --clear-groups"
PRELUDE = f"""program() {{ /usr/bin/python3 -IS {HERE}/programs.py $1 $SEED "${{@:2}}"; }}
              on_both() {{ (cd $OTHER; program $1 ${{3:-$2}}) & program $1 $2; wait $!; }}
              """
JOBS = {
    "mv": "mv $LOCAL/tree .; ls -A $LOCAL",
    "tar": """tar -cf first.tar --sort=name --remove-files -C $LOCAL tree; tar -xf first.tar
              tar -cf second.tar --sort=name --remove-files tree; ls -A $LOCAL""",
    "appends": """for line in {1..200}; do echo $line >>lines; done & program appends; wait $!
                  on_both shared_appends first second; sort -s -k1,1 -o log log""",
    "large_writes": "program large_writes",
    "edits": "program edits",
    # The index has inode numbers and times.
    "git": """export GIT_{AUTHOR,COMMITTER}_{NAME=A,EMAIL=a@b,DATE='1000000000 +0000'}
              export GIT_PROGRESS_DELAY=9999
              git init -q --template= -b main; git config maintenance.auto false
              git config pack.threads 1; cp -r $LOCAL/tree .; git add .; git commit -qm first
              git checkout -qb side; git mv tree moved; echo side >side; git add .
              git commit -qm second; git checkout -q main; git merge -q side; git repack -qad
              git fsck --no-progress; git status -s; git log --format=%H; rm .git/index""",
    "make": """for n in {1..20}; do seq $((SEED % 1000 + n * 300)) >$n.in; done
               echo 'int main(void) { return 0; }' >main.c
               printf '%s\\n' 'release: main $(patsubst %.in,%.out,$(sort $(wildcard *.in)))' \\
                   '\t./main && cat $^ >$@.new && mv $@.new $@' '%.out: %.in' \\
                   '\tsort -r $< | gzip -n >$@' >Makefile
               make -sj2; make -q; echo more | tee -a 1?.in; rm 1?.out; make -sj2; make -q""",
    "sqlite_wal": "program sqlite wal",
    "sqlite_rollback": "program sqlite delete",
    "locks": "on_both counter flock; on_both counter fcntl",
    "unlinked": "program unlinked",
    "mapped": "program mapped",
    # Its files have times and random numbers, so only its answers and checksums are compared.
    "postgres": f"""export PATH={POSTGRES}:$PATH PGHOST=$LOCAL PGUSER=nobody PGDATABASE=postgres
        cp -a $TEMPLATE data; chown nobody . $LOCAL
        {AS_NOBODY} pg_ctl start -s -t 170 -D data -l log -o "-k $LOCAL -h '' -c shared_buffers=1MB"
        trap '{AS_NOBODY} pg_ctl stop -s -m immediate -D data' EXIT
        psql -qc 'create table paid(id int primary key, receipt text)'
        for n in {{1..100}}; do
            echo "insert into paid select (id * $n + $SEED) % 997, repeat(md5('$n'), 30)
                  from generate_series(1, 20) id on conflict(id)
                  do update set receipt = md5(paid.receipt) || excluded.receipt;"
            ((n % 40)) || echo 'vacuum full paid; checkpoint;'
        done | psql -q -v ON_ERROR_STOP=1
        {AS_NOBODY} pg_ctl restart -s -t 170 -D data -l log
        psql -Atc "select count(*), md5(string_agg(receipt, '' order by id)) from paid"
        trap - EXIT; {AS_NOBODY} pg_ctl stop -s -t 170 -D data
        pg_checksums $OTHER/data >/dev/null
        grep -E 'PANIC|ERROR|WARNING|could not' $OTHER/log || rm -r data log""",
}
NEED_A_TREE, KEEP_TIMES = {"mv", "tar", "git"}, {"mv"}


def is_installed(name):
    return name != "postgres" or bool(POSTGRES)


def prepare(names):
    sh("chmod 755 .; mkdir local reference; mount -t tmpfs -o mode=755 local local")
    if "postgres" in names:
        os.environ["TEMPLATE"] = template = os.path.abspath("local/template")
        sh(f"""install -d -o nobody {template}
               {AS_NOBODY} {POSTGRES}/initdb -Nk --no-locale --wal-segsize=1 {template}
               echo 'autovacuum = off' >>{template}/postgresql.conf""")


class Job:
    """One run of a script in `place`, whose other name is `other`."""

    def __init__(self, name, seed, place, other):
        self.name, self.place, self.other, self.process = name, place, other, None
        self.local = Path("local", str(place).replace("/", "-")).absolute()
        self.output = Path(f"{self.local}.output")
        self.environment = {**os.environ, "LC_ALL": "C", "HOME": "/nonexistent", "SEED": str(seed),
                            "LOCAL": str(self.local), "OTHER": os.path.abspath(other)}
        self.local.mkdir()
        if name in NEED_A_TREE:
            assert self.shell(f"cd {self.local}; program tree").wait() == 0

    def shell(self, script, output=None):
        return subprocess.Popen(["bash", "-o", "pipefail", "-ec", PRELUDE + script], stdout=output,
                                stderr=output, stdin=subprocess.DEVNULL, env=self.environment)

    def start(self):
        with open(self.output, "wb") as output:
            self.process = self.shell(f"mkdir -p {self.place}; cd {self.place}\n{JOBS[self.name]}",
                                      output)
        return self

    def is_running(self):
        return self.process.poll() is None

    def describe(self, path):
        found = path.lstat()
        facts = [stat.filemode(found.st_mode), found.st_uid]
        if stat.S_ISLNK(found.st_mode):
            facts.append(os.readlink(path))
        elif stat.S_ISREG(found.st_mode):
            facts += [found.st_nlink, found.st_size, hashlib.md5(path.read_bytes()).hexdigest(),
                      sorted((key, os.getxattr(path, key)) for key in os.listxattr(path))]
        return facts + [found.st_mtime_ns] * (self.name in KEEP_TIMES)

    def result(self):
        """Each line of the output, and each file as the other mount shows it."""
        status, output = self.process.wait(300), self.output.read_text(errors="replace")
        assert status == 0, f"{self.name} has ended with {status}:\n{output[-2000:]}"
        lines = {f"line {number:4}": line for number, line in enumerate(output.splitlines(), 1)}
        return lines | {str(path.relative_to(self.other)): self.describe(path)
                        for path in self.other.rglob("*")}

    def remove(self):
        sh(f"rm -r {self.place} {self.local} {self.output}")
