# SPDX-License-Identifier: Apache-2.0
"""The events that watchers get, and what replays must leave alone."""
import ctypes
import errno
import json
import mmap
import os
import shutil
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from gateways import Client, create_access_key, start_gateway
from hosts import KEY, catch_up, changes_by_watcher, new_directory, watching
from lab import Lab, sh, until
from listeners import check_listeners
from mounts import Mount, fails_with, is_mounted
from watcher import Event, Watcher, compare_with_local


@contextmanager
def late(mount: Mount, there: str) -> Iterator[None]:
    """The records of this block are replayed after it. Needs stray_replay.c."""
    sh(f"mkdir marks/hold; touch {there}/late; rm {there}/late")
    until(lambda: os.path.exists("marks/held"))
    yield
    os.rmdir("marks/held")
    catch_up(mount.path, there)
    sh("rmdir marks/errno-*")


def preloaded() -> tuple[str, ...]:
    if not os.path.exists("stray.so"):
        sh(f"""mkdir marks; cc -shared -fPIC -DMARKS='"{os.getcwd()}/marks"' -o stray.so \
               {os.path.dirname(__file__)}/stray_replay.c""")
    return "env", f"LD_PRELOAD={os.getcwd()}/stray.so"


def as_local(_: Lab) -> None:
    with watching() as (mount, there):
        compare_with_local(mount.path, there)
        assert changes_by_watcher(there) == []
        with Watcher(mount.path, ["."]) as watcher:
            os.mkdir(f"{mount.path}/own")
            sh(f"sync {mount.path}")
            assert watcher.through(there) == [Event("CREATE", ".", "own", True)]
        assert len(changes_by_watcher(there)) == 1


def late_events(_: Lab) -> None:
    """Programs here have used the names before their events are raised (V2 to V6)."""
    with watching(before=preloaded()) as (mount, there), Watcher(mount.path, ["."]) as watcher:
        here = mount.path
        sh(f"cd {there}; mkdir again; echo >gone; echo >one; ln one two; echo >mapped")
        catch_up(here, there)
        linked = Watcher(here, ["two"])
        with late(mount, there):
            sh(f"""cd {there}; rm gone one; rmdir again; mkdir again new; echo inside >again/file
                   cp /bin/sleep program; truncate -s 1 mapped; truncate -s 1M mapped""")
            sh(f"cd {here}; ! stat gone; cat again/file; mount -t tmpfs none new")
            program = subprocess.Popen([f"{here}/program", "600"])
            with open(f"{here}/mapped", "r+b") as file:
                mapping = mmap.mmap(file.fileno(), 0)
            mapping[-1] = 7
        events = {(event.kind, event.name) for event in watcher.through(there)}
        assert {("DELETE", "gone"), ("DELETE", "one"), ("CREATE", "program"), ("ATTRIB", "new"),
                ("ATTRIB", "again")} <= events, events
        assert is_mounted(f"{here}/new") and Path(f"{here}/again/file").read_text() == "inside\n"
        mapping.flush()
        assert mapping[-1] == Path(f"{there}/mapped").read_bytes()[-1] == 7
        with linked:
            sh(f"echo more >>{there}/two")
            assert "DELETE_SELF" not in {event.kind for event in linked.until("MODIFY", "")}
        mapping.close()
        program.kill()
        program.wait()
        sh(f"umount {here}/new")


def listeners(_: Lab) -> None:
    with watching() as (mount, there):
        check_listeners(mount.path, there)


def listing(_: Lab) -> None:
    """A program here has listed new directories before their events are raised."""
    with watching(before=preloaded()) as (mount, there), Watcher(mount.path, ["."]) as watcher:
        with late(mount, there):
            sh(f"cd {there}; mkdir new from; mv from moved")
            assert {"new", "moved"} <= set(os.listdir(mount.path))
        events = {(event.kind, event.name) for event in watcher.through(there)}
        assert {("CREATE", "new"), ("MOVED_TO", "moved")} <= events, events


def deliveries(_: Lab) -> None:
    """Files are closed in tmp before they reach inbox, through a mount with a confined key."""
    with watching() as (mount, there):
        sh(f"""lumeofs token create --name sender --root --export /{mount.path} |
               lumeofs join - --etc /etc/lumeofs/sender""")
        for mode in "dirsync", "rw":  # the default, which has private directories
            sender = Mount("sender", f"{mode},key_file=/etc/lumeofs/sender/client.key",
                           source=f":/{mount.path}")
            top = f"sender/{mode}"
            sh(f"mkdir -p {top}/tmp {top}/inbox; sync {top}")
            catch_up(mount.path, there)
            with Watcher(f"{mount.path}/{mode}", ["tmp", "inbox"]) as watcher:
                expected = []
                for name in map(str, range(20)):
                    deliver, kind = (os.link, "CREATE") if "1" in name else (os.rename, "MOVED_TO")
                    Path(f"{top}/tmp/{name}").write_text("a document")
                    deliver(f"{top}/tmp/{name}", f"{top}/inbox/{name}")
                    expected += [("CLOSE_WRITE", "tmp", name), (kind, "inbox", name)]
                found = [event[:3] for event in watcher.through(f"{top}/tmp")
                         if event.kind == "CLOSE_WRITE" or event.watch == "inbox"]
                assert found == expected, found
            sender.unmount()


def replaced_object(_: Lab) -> None:
    """A PUT over an object ends the watches of the old file, but its name never vanishes."""
    gateway = start_gateway(9400)
    client = Client(9400, create_access_key("--name uploader --export / --as 1000:1000"))
    with watching() as (mount, there):
        sh(f"chown 1000 {there}; sync {there}")
        client.call("PUT", f"{mount.path}/object", b"old")
        catch_up(mount.path, there)
        for body in b"small", bytes(1 << 20):
            with Watcher(mount.path, ["."]) as watcher, Watcher(mount.path, ["object"]) as old:
                client.call("PUT", f"{mount.path}/object", body)
                assert watcher.until("CLOSE_WRITE", "object") == [Event("CREATE", ".", "object")]
                old.until("DELETE_SELF", "")
        with Watcher(mount.path, ["."]) as watcher:
            client.call("DELETE", f"{mount.path}/object")
            watcher.until("DELETE", "object")
    gateway.terminate()
    gateway.wait()


def unmounts(_: Lab) -> None:
    """The replay of a cached file's close makes the mount busy, and the helper outlasts that."""
    for _round in range(3):
        with watching() as (mount, there):
            sh(f"cd {there}; touch {{1..300}}; sync .; ls -l {os.path.abspath(mount.path)}")
            with Watcher(mount.path, ["."]) as watcher:
                watcher.through(there)
                sh(f"cd {there}; touch {{1..300}}")
                watcher.until("CLOSE_WRITE", "100")


def after_a_crash(_: Lab) -> None:
    """V3 for a directory that only the crashed client has named."""
    with watching(before=preloaded()) as (mount, there):
        sh(f"mkdir -p {there}/a/point")
        catch_up(mount.path, there)
        sh(f"mount -t tmpfs none {mount.path}/a/point")
        mount.kill_client()
        catch_up(mount.path, there)
        with late(mount, there):
            sh(f"cd {there}; mv a b; touch a; rm a; mv b a")
        sh(f"umount {mount.path}/a/point")


def growing_file(_: Lab) -> None:
    """V4: a mapping up to the size that a program has seen never loses its end."""
    with watching() as (mount, there):
        sh(f"echo >{there}/log")
        appender = subprocess.Popen(["bash", "-ec", f"""exec >>{there}/log
            for _ in {{1..300}}; do printf %5000s; sync {there}/log; done"""])
        with open(f"{mount.path}/log", "rb") as file:
            while appender.poll() is None:
                with mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as mapping:
                    assert all(mapping[-1] in b" \n" for _look in range(1000))
        assert appender.returncode == 0


def programs_run(_: Lab) -> None:
    """V5: a program is started while its close is replayed."""
    with watching() as (mount, there):
        for number in range(100):
            shutil.copy("/bin/true", f"{there}/{number}")
            for _run in range(8):
                subprocess.run([f"{mount.path}/{number}"], check=True)


def watch_report(mount: Mount) -> dict[str, Any]:
    clients = json.loads(sh("lumeofs client list --json"))["items"]
    client, = (one for one in clients if one["mount"] == os.path.abspath(mount.path))
    return dict(client["inotify"])


def behind(lab: Lab) -> None:
    """A mount whose replay is stalled is reported, until it has caught up."""
    with watching(before=preloaded()) as (mount, there):
        assert "INOTIFY_BEHIND" not in lab.problems()
        with late(mount, there):
            until(lambda: sh("lumeofs status", f"INOTIFY_BEHIND.*{mount.path} .* s late", None))
            assert watch_report(mount)["lag_ms"] >= 10_000
            sh("lumeofs client list", "INOTIFY_LAG")
        until(lambda: watch_report(mount)["lag_ms"] == 0)
        until(lambda: "INOTIFY_BEHIND" not in lab.problems())


def other_changes(lab: Lab) -> None:
    """An exchange, the trash, a gap, and a change of leader."""
    with watching() as (mount, there), Watcher(mount.path, ["."]) as watcher:
        sh(f"lumeofs trash time /{mount.path} 1d")
        sh(f"cd {there}; echo >a; echo >b; mkdir d; echo >d/f")
        watcher.through(there)
        rename = ctypes.CDLL(None).renameat2
        assert rename(-100, f"{there}/a".encode(), -100, f"{there}/b".encode(), 2) == 0
        moves = [(event.kind[6:], event.name) for event in watcher.through(there)]
        assert moves == [("FROM", "a"), ("TO", "b"), ("FROM", "b"), ("TO", "a")], moves

        with Watcher(mount.path, ["d"]) as inner:
            shutil.rmtree(f"{there}/d")
            assert inner.until("DELETE_SELF", "") == [Event("DELETE", "d", "f")]
        sh(f"lumeofs trash restore /{mount.path}/d")
        watcher.until("CREATE", "d")
        sh(f"echo again >{mount.path}/d/g")

        for number in range(100):
            if number == 50:
                lab.stop(leader := lab.leader(), signal.SIGKILL)
            os.mkdir(f"{there}/{number}")
        created = [event.name for event in watcher.through(there) if event.kind == "CREATE"]
        assert created == [str(number) for number in range(100)], created
        lab.start(leader)
        lab.wait_until_stable(3)

        sh(f"lumeofs changes keep 0; mkdir {there}/unrecorded")
        until(lambda: sh("lumeofs status", "INOTIFY_BEHIND.* the change log is off", None))
        sh("lumeofs changes keep 1h")
        watcher.until("ATTRIB", "")
        until(lambda: sh("lumeofs status", "INOTIFY_BEHIND.* missed inotify events", None))
        assert watch_report(mount)["gaps"] > 0


def options(_: Lab) -> None:
    name = new_directory()
    os.mkdir("refused")
    for option in "ro", "idmap":
        sh(f"lumeofs-fuse $LUMEOFS_METADS refused -o inotify,{option}",
           f"inotify does not work with {option}", status=1)
    sh("""lumeofs token create --name reader --root --ro |
          lumeofs join - --etc /etc/lumeofs/reader""")
    reader = Mount("reader", "inotify,key_file=/etc/lumeofs/reader/client.key", source=f":/{name}")
    catch_up("reader", f"mnt/{name}")
    with fails_with(errno.EROFS):
        os.mkdir("reader/refused")
    reader.unmount()

    plain = Mount("plain", KEY, source=f":/{name}")
    with Watcher("plain", ["."]) as watcher:
        os.mkdir(f"mnt/{name}/unheard")
        assert "lumeofs-replay" not in sh(f"cat /proc/{plain.client()}/task/*/comm")
        plain.upgrade("--options inotify")
        assert watcher.through(f"mnt/{name}") == []
        sh("mount -i -o remount,ro plain")
        os.mkdir(f"mnt/{name}/waits")
        until(lambda: "the mount is read-only" in Path(plain.log).read_text())
        sh("mount -i -o remount,rw plain")
        watcher.until("CREATE", "waits")
    plain.unmount()
