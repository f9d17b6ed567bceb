# SPDX-License-Identifier: Apache-2.0
"""Downloads and unpacks Debian's kernels from the mirrors that the host's apt uses.

apt runs with sources, lists and a package database of its own, so it needs no root and changes
nothing on the host. It verifies the packages against Debian's archive keyring.
"""
import lzma
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

RELEASE_WITH = {"6.1": "bookworm", "6.12": "trixie", "newest": "trixie-backports"}
LATER_REMOVED = {"crc32c_generic"}  # modules
KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"


def output_of(*command, cwd=None):
    return subprocess.check_output(command, text=True, cwd=cwd)


def sources_for(release):
    """Returns the host's main and security archives as source lines for another release."""
    targets = output_of("apt-get", "indextargets", "--format", "$(REPO_URI) $(CODENAME)",
                        "Origin: Debian", "Created-By: Packages", "Component: main")
    archives = set(re.findall(r"^(\S+) [a-z]+(-security|)$", targets, re.M))
    if not archives:
        raise SystemExit("apt knows no Debian mirror: run apt-get update")
    stable = release.removesuffix("-backports")
    if stable != release:
        archives |= {(uri, "-backports") for uri, suffix in archives if not suffix}
    return "".join(f"deb [arch=amd64 signed-by={KEYRING}] {uri} {stable}{suffix} main\n"
                   for uri, suffix in sorted(archives))


class Archive:
    """One Debian release, with apt's state in a directory."""

    def __init__(self, release, state):
        self.state = state
        for folder in ("lists/partial", "empty"):
            (state / folder).mkdir(parents=True, exist_ok=True)
        (state / "sources.list").write_text(sources_for(release))
        (state / "status").touch()
        preferred = release if release.endswith("-backports") else ""
        # Read after the host's configuration, of which proxies stay and hooks go.
        (state / "apt.conf").write_text(f"""
            Dir::Etc {{ SourceList "{state}/sources.list"; SourceParts "{state}/empty";
                        Preferences "{state}/status"; PreferencesParts "{state}/empty"; }};
            Dir::State {{ Lists "{state}/lists"; Status "{state}/status"; }};
            Dir::Cache {{ pkgcache "{state}/pkgcache.bin"; srcpkgcache ""; }};
            APT::Default-Release "{preferred}";
            Acquire::Languages "none";
            Acquire::Retries "3";
#clear APT::Update;
#clear Acquire::IndexTargets::deb::DEP-11;
            """)
        self.apt("apt-get", "update", "-qq", "--error-on=any")

    def apt(self, program, *arguments, cwd=None):
        return output_of(program, "-c", self.state / "apt.conf", *arguments, cwd=cwd)

    def current_kernel(self):
        depends = self.apt("apt-cache", "depends", "linux-image-amd64")
        return re.search(r"Depends: (linux-image-\S+)", depends)[1]

    def parts_of(self, kernel):
        """Newer kernels have their image and their modules in further packages."""
        depends = self.apt("apt-cache", "depends", kernel)
        return [kernel, *re.findall(r"Depends: (linux-(?:base|binary|modules)-\S+)", depends)]

    def unpack(self, package, into):
        with tempfile.TemporaryDirectory() as downloads:
            Path(downloads).chmod(0o755)
            shutil.chown(downloads, Path(self.state / "lists/partial").owner())  # apt's sandbox
            self.apt("apt-get", "download", "-qq", package, cwd=downloads)
            output_of("dpkg-deb", "--extract", *Path(downloads).glob("*.deb"), into)


class Kernel:
    """The newest kernel of a series, and a static busybox, kept in a cache directory."""

    def __init__(self, series, cache):
        archive = Archive(RELEASE_WITH[series], cache / series / "apt")
        package = archive.current_kernel()
        self.root = cache / series / package
        if not self.root.exists():
            for outdated in self.root.parent.glob("linux-image-*"):
                shutil.rmtree(outdated)
            partial = self.root.with_name(package + ".partial")
            for part in [*archive.parts_of(package), "busybox-static"]:
                archive.unpack(part, partial)
            partial.rename(self.root)
        self.release = package.removeprefix("linux-image-")
        self.image, = [*self.root.glob("boot/vmlinuz-*"), *self.root.glob("usr/lib/*/*/vmlinuz")]
        self.busybox = self.in_root_or_usr("bin/busybox")

    def in_root_or_usr(self, path):
        return self.root / path if (self.root / path).exists() else self.root / "usr" / path

    def modules(self, names):
        """Returns {name: content} in loading order, with dependencies and without built-ins."""
        def name_of(path):
            return Path(path).name.split(".")[0].replace("-", "_")

        folder = self.in_root_or_usr(f"lib/modules/{self.release}")
        files = {name_of(path): path for path in folder.rglob("*.ko*")}
        built_in = set(map(name_of, (folder / "modules.builtin").read_text().split()))
        ordered = {}

        def add(name):
            if name in ordered or name in built_in:
                return
            content = files[name].read_bytes()
            if files[name].suffix == ".xz":
                content = lzma.decompress(content)
            for needed in re.search(rb"\0depends=([^\0]*)", content)[1].decode().split(","):
                if needed:
                    add(name_of(needed))
            ordered[name] = content

        for name in names:
            if name in files or name not in LATER_REMOVED:
                add(name)
        return ordered
