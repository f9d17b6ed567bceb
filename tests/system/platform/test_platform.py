# SPDX-License-Identifier: Apache-2.0
"""The programs work, or name the cause, on hosts unlike the developers'. See README.md."""
import json
import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest
from lab import BUILD, TOP, sh, until

UP = "bin/lumeofs dev up --dir cluster --metads 1 --chunkds 1"
DOWN = "bin/lumeofs dev down --dir cluster --purge"
WRITE_AND_READ = "seq 500000 > data; cp data cluster/mnt; cmp data cluster/mnt/data"
AS_USER = "setpriv --reuid nobody --regid nogroup --clear-groups"


@pytest.fixture(autouse=True)
def workplace(monkeypatch):
    """A directory with the programs that any user can reach."""
    with tempfile.TemporaryDirectory(dir=os.environ.get("TMPDIR", "/var/tmp")) as place:
        shutil.chown(place, "nobody")
        monkeypatch.chdir(place)
        sh(f"mkdir bin; cp {BUILD}/bin/lumeofs{{,-metad,-chunkd,-fuse,-http,-embedded}} bin")
        sh("chmod -R a+rx .")
        yield
        sh(DOWN)


def run_as_user(script, expected, prepare=":"):
    # Some containers reserve /dev/fuse for root; Debian's mode is 666.
    Path("as_user").write_text(script)
    sh(f"""unshare --mount sh -ec 'mkdir dev; mount -t tmpfs dev dev; mknod -m 666 dev/fuse c 10 229
           mount --bind dev/fuse /dev/fuse; {prepare}; {AS_USER} sh -e < as_user'""", expected)


@pytest.mark.parametrize("options", ["", "--secure", "--insecure"])
def test_a_user_owns_the_local_cluster(options):
    run_as_user(f"""
        trap '{DOWN}' EXIT
        for round in 1 2; do
            {UP} {options}
            {WRITE_AND_READ}
            stat -c %U:%G cluster/mnt
            {DOWN}
        done""", "^nobody:nogroup$")


def assert_private() -> None:
    sh("stat -c %a cluster; findmnt -no OPTIONS cluster/mnt", r"(?s)\A700\n.*nosuid,nodev")
    sh("bin/lumeofs trash list / --metads 127.0.0.1:19001")
    sh(f"{AS_USER} bin/lumeofs trash list / --metads 127.0.0.1:19001", "requires a key", None)


@pytest.mark.parametrize("options", ["", "--embedded"])
def test_the_local_cluster_is_closed_to_other_users(options: str) -> None:
    sh(f"{UP} {options}")
    assert_private()


@pytest.mark.parametrize("options", ["", "--embedded"])
def test_a_cluster_of_an_earlier_release_gets_keys(options: str) -> None:
    sh(f"{UP} {options} --insecure; {WRITE_AND_READ}; chmod 755 cluster")
    shape = Path("cluster/cluster.json")
    shape.write_text(json.dumps({key: value for key, value in json.loads(shape.read_text()).items()
                                 if key != "insecure"}))
    sh(UP, "(?s)runs without keys.*dev down.*already running")
    sh(f"{UP} --secure", "runs without keys", 1)
    sh("cmp data cluster/mnt/data; bin/lumeofs dev down --dir cluster")
    sh("""sed -i 's|"info"|"debug" // edited|' cluster/chunkd1.json""")
    sh(f"{UP}; cmp data cluster/mnt/data; grep debug cluster/chunkd1.json")
    assert_private()
    sh(f"{UP} --insecure", "holds a cluster", 1)


def test_the_owner_mounts_again_without_naming_a_key():
    run_as_user(f"""
        trap '{DOWN}' EXIT; {UP}; echo text > cluster/mnt/f; bin/lumeofs sync cluster/mnt
        mkdir again; env -i PATH=/usr/bin bin/lumeofs-fuse localhost:19001 again
        cat again/f; fusermount3 -u again""", "^text$")


def test_up_mounts_again_while_the_last_client_is_ending():
    sh(f"{UP}; echo text > cluster/mnt/f; exec 3< cluster/mnt/f; umount -l cluster/mnt; "
       f"timeout 2 tail -f /dev/null & exec 3<&-; {UP}; cat cluster/mnt/f", "^text$")


def test_a_directory_with_another_use_keeps_its_mode_and_files():
    sh(f"mkdir -m 755 cluster; touch cluster/notes; {UP}; {WRITE_AND_READ}")
    sh("stat -c %a cluster", "^755$")
    sh("stat -c %a cluster/{metad1,chunkd1,*.log,*.key} | sort -u", r"\A600\n700\n\Z")
    sh(f"{AS_USER} curl -s --noproxy '*' 127.0.0.1:19501/api/v1/files/data", "token_required")
    sh(f"{DOWN} >/dev/null; ls cluster", r"\Anotes\n\Z")


def test_mapped_stores_are_data_on_a_mount_that_cannot_collect_them():
    Path("store.py").write_text("""if True:
        import mmap, os
        fd = os.open("cluster/mnt/f", os.O_RDWR | os.O_CREAT)
        os.ftruncate(fd, 4 << 20)
        pages = mmap.mmap(fd, 0)
        pages[2 << 20] = 1
        print(os.fstat(fd).st_blocks, os.lseek(fd, 2 << 20, os.SEEK_DATA) >> 20,
              os.lseek(fd, 2 << 20, os.SEEK_HOLE) >> 20)""")
    run_as_user(f"trap '{DOWN}' EXIT; {UP}; /usr/bin/python3 store.py", "^8 2 4$",
                prepare="mount -t tmpfs none /sys/fs/fuse/connections")


def test_a_cluster_on_one_disk_counts_it_once_and_names_its_http_port() -> None:
    sh(f"{UP.replace('--chunkds 1', '--chunkds 3')}; {WRITE_AND_READ}")
    size, host = (shutil.disk_usage(path).total for path in ("cluster/mnt", "."))
    assert size == pytest.approx(host / 3, rel=0.01)
    sh("bin/lumeofs nodes --metads 127.0.0.1:19501", "is an HTTP port", 2)


def test_an_embedded_cluster_serves_and_refuses_a_live_upgrade():
    sh(f"{UP} --embedded; {WRITE_AND_READ}")
    sh("bin/lumeofs upgrade mount cluster/mnt", "it is an embedded cluster", 1)


@pytest.mark.parametrize("command, program", [
    (f"{UP} --embedded", "embedded"), (f"{UP} --s3", "s3"),
    ("bin/lumeofs backup extract cluster / --to files", "metad-tool")])
def test_a_missing_program_is_named_with_its_remedy(command, program):
    sh("rm bin/lumeofs-embedded")
    sh(command, f"`scripts/dev programs lumeofs-{program}`", 1)
    assert not Path("cluster").exists()


def test_the_advice_for_a_local_cluster_starts_its_daemons():
    sh(UP.replace("--metads 1", "--metads 3"))

    def advice():
        status = subprocess.run("bin/lumeofs status --dir cluster", shell=True, text=True,
                                stdout=subprocess.PIPE).stdout
        assert "ssh" not in status and "systemctl" not in status, status
        assert all("--dir" in line for line in re.findall(r"next .*: lumeofs .*", status)), status
        return sorted(set(re.findall(r"lumeofs dev start (\w+) --dir (.*)", status)))

    stopped = []
    for names in (["chunkd1", "metad3"], ["metad2"]):  # with a leader, and then without
        for name in names:
            sh(f"kill -KILL $(cat cluster/{name}.pid)")
        stopped = sorted(stopped[1:] + names)
        until(lambda: [name for name, _ in advice()] == stopped)
    for name, place in advice():
        sh(f"bin/lumeofs dev start {name} --dir {place}")
        sh(f'test "$(readlink /proc/$(cat {place}/{name}.pid)/cwd)" = /')
    until(lambda: [name for name, _ in advice()] == ["chunkd1"])


def test_dev_takes_the_ids_of_nodes():
    sh(UP)
    for node, name in ("datanode-1", "chunkd1"), ("master-1", "metad1"):
        pid = Path(f"cluster/{name}.pid").read_text().strip()
        sh(f"bin/lumeofs dev stop {node} --dir cluster")
        sh(f"test ! -e /proc/{pid}/exe")
        sh(f"bin/lumeofs dev start {node} --dir cluster; kill -0 $(cat cluster/{name}.pid)")


@pytest.mark.parametrize("policy", ["MaxProtocol = TLSv1.2", "CipherString = DEFAULT@SECLEVEL=4"])
def test_tls_works_under_a_system_policy(policy):
    Path("openssl.cnf").write_text(
        f"openssl_conf = a\n[a]\nssl_conf = b\n[b]\nsystem_default = c\n[c]\n{policy}\n")
    sh(f"OPENSSL_CONF=$PWD/openssl.cnf {UP} --secure; {WRITE_AND_READ}")
    sh("bin/lumeofs cat /data --dir cluster | cmp data")  # a client without that policy


def test_tls_works_without_x25519():
    sh(f"cc -shared -fPIC -o groups.so {TOP}/tests/system/platform/missing_groups.c")
    without = "LD_PRELOAD=$PWD/groups.so MISSING_GROUP="
    sh(f"{without}X25519 {UP} --secure; {WRITE_AND_READ}")
    sh("bin/lumeofs cat /data --dir cluster | cmp data")
    sh(f"{without}P-384 bin/lumeofs nodes --dir cluster", "must allow TLS 1.3", 2)


def test_chunkd_names_a_missing_coding_backend():
    Path("libisal.so.2").touch()
    sh(f"LD_LIBRARY_PATH=$PWD {UP}", "isa_l_rs_cauchy.*apt install libisal2", 1)
    check = "bin/lumeofs-chunkd -config cluster/chunkd1.json -check-config"
    sh(check)
    sh(f"LD_LIBRARY_PATH=$PWD {check}", "libisal2", 78)


def test_all_missing_dependencies_are_listed():
    hidden = "-DCMAKE_DISABLE_FIND_PACKAGE_spdlog=ON -DNNG_LIBRARY="
    sh(f"{TOP}/scripts/check-deps {hidden}", r"(?s)spdlog \(Debian: libspdlog-dev\).*libnng-dev", 1)
