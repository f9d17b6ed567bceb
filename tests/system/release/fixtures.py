# SPDX-License-Identifier: Apache-2.0
"""Signing keys, the check of the tarball's processes, and fresh Debian hosts beside a release."""
import html
import os
import re
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

TOP = os.path.realpath(os.path.dirname(__file__) + "/../../..")
BUILD = os.path.realpath(os.environ.get("BUILD", TOP + "/build"))
sys.path.insert(0, TOP + "/tests/system/firsthour")
from hosts import SYSTEMD, Site, sh, until  # noqa: E402

PORT = 8000
URL = f"http://127.0.0.1:{PORT}"
HOST_SUITE = re.search(r"VERSION_CODENAME=(\w+)", Path("/etc/os-release").read_text("utf-8"))[1]
PROJECT = re.search(r"lumeofs VERSION (\S+)", Path(TOP, "CMakeLists.txt").read_text("utf-8"))[1]
GLIBC = r"/(ld-linux[-\w]*|lib(c|m|dl|pthread|resolv|rt))\.so\.\d+$"


def with_keyring(command):
    sh("export GNUPGHOME=$(mktemp -d); trap 'gpgconf --kill all; rm -rf $GNUPGHOME' EXIT\n"
       + command, TOP=TOP)


def make_key(path):
    with_keyring(f"""gpg --batch --passphrase '' --quick-generate-key Test ed25519 sign
                     gpg --armor --export-secret-keys >{path}""")


def sample_package(directory, version, architecture, name="sample"):
    sh(f"""printf '%s\n' 'Package: {name}' 'Version: {version}' 'Maintainer: Test' \
               "Architecture: {architecture}" 'Description: for {directory}' |
               install -D /dev/stdin a/DEBIAN/control
           mkdir -p {directory}; dpkg-deb --build a {directory}; rm -r a""")


def add_sample_release(directory, version):
    """A release with one empty package, `sample`, signed by the file `key`."""
    sample_package(f"{directory}/download/{version}/trixie", version,
                   "$(dpkg --print-architecture)")
    with_keyring(f"""
        gpg --import key; cd {directory}/download/{version}
        sha256sum trixie/* >SHA256SUMS; gpg --armor --detach-sign SHA256SUMS
        echo {version} >>../versions""")


def check_libraries(run, tree):
    """The running programs of the tarball in `tree` have loaded nothing of the host but glibc."""
    maps = run(f"""for process in /proc/[0-9]*; do
                       if [[ $(readlink $process/exe) = {tree}/* ]]; then cat $process/maps; fi
                   done""")
    loaded = set(re.findall(r"/\S+\.so[.\d]*$", maps, re.M))
    foreign = {path for path in loaded if not path.startswith(tree) and not re.search(GLIBC, path)}
    assert not foreign, foreign
    for name in ("libfuse3.so", "libmicrohttpd.so", "libsqlite3.so"):
        assert any(name in path for path in loaded), f"no process has loaded {name}"


def make_base(suite, packages):
    """base-SUITE: a minimal Debian with systemd. Its hosts have no way out, so their Debian mirror
    is a directory with the packages that `packages` and the manual's tools ask for."""
    if not os.path.exists(f"base-{suite}"):
        sh("""rm -rf --one-file-system $BASE.new
              unshare --mount mmdebstrap --variant=minbase --include=systemd,dbus \
                  $SUITE $BASE.new $LUMEO_DEBIAN_MIRROR
              mv $BASE.new $BASE""", SUITE=suite, BASE=f"base-{suite}")
    if not os.path.exists(f"base-{suite}/usr/share/mirror"):
        sh("""cd $BASE; cp $PACKAGES/*.deb tmp
              chroot . sh -c 'apt-get update && apt-get install -y --download-only \
                  --no-install-recommends /tmp/*.deb curl ca-certificates gpgv podman crun'
              mkdir -p mirror; mv var/cache/apt/archives/*.deb mirror; rm -f mirror/*lumeofs*
              (cd mirror; dpkg-scanpackages . >Packages)
              rm -rf tmp/*.deb var/lib/apt/lists/*_* var/cache/apt/*.bin
              echo 'deb [trusted=yes] copy:/usr/share/mirror ./' >etc/apt/sources.list
              mv mirror usr/share""", BASE=f"base-{suite}", PACKAGES=os.path.abspath(packages))


def fresh_host(site, bases, suite, init=SYSTEMD):
    return serve_site(site.host(init, BASE=f"{bases}/base-{suite}"))


def publish(work, release):
    sh(f"ln -sfn {work}/{release} www")


def token_in(output):
    return re.search(r"^ *(lfs1\.\S+)$", output, re.M)[1]


def serve_site(host):
    """The host finds the directory `www` at URL, on its own loopback."""
    inside = ["nsenter", f"--net=/run/netns/{host.name}"]
    subprocess.Popen([*inside, sys.executable, "-m", "http.server", "-b", "127.0.0.1", "-d", "www",
                      str(PORT)], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    until(lambda: sh(f"curl -fsSI --noproxy '*' {URL}/", within=inside))
    return host


def commands(page, heading):
    """The blocks of commands below a heading of the published site."""
    text = Path("www", page).read_text("utf-8")
    section = re.search(rf'(?s)<h\d id="{heading}">(.*?)(<h\d|\Z)', text)[1]
    return [html.unescape(block)
            for block in re.findall(r"(?s)<pre[^>]*><code[^>]*>(.*?)</code>", section)]


def run_steps(parser, prepare, functions):
    """Calls `prepare` with the machine's network, and then each step in namespaces of its own."""
    steps = {step.__name__: step for step in functions}
    if sys.argv[1:2] == ["--apart"] and os.getpid() == 1:
        with Site(sys.argv[3], "") as fresh:
            print("ok", sys.argv[2], steps[sys.argv[2]](fresh, sys.argv[3]) or "")
        return 0
    parser.add_argument("--keep", metavar="DIR", type=os.path.abspath,
                        help="keep the releases and base systems here, and use those that it has")
    parser.add_argument("--prepare", action="store_true", help="only fill the directory of --keep")
    parser.add_argument("steps", nargs="*", help=", ".join(steps) + " (default: all)")
    arguments = parser.parse_args()
    if unknown := set(arguments.steps) - set(steps):
        parser.error(f"unknown step {unknown.pop()}")
    if os.geteuid() != 0:
        if subprocess.call(["sh", "-c", "sudo -n true"]) != 0:
            print("skipped: this test needs root or sudo")
            return 77
        os.environ["PATH"] += ":/usr/sbin"  # a user's lacks it on Debian
        kept = [f"{name}={value}" for name, value in os.environ.items()
                if re.match("BUILD$|LUMEO_|PATH$|TMPDIR$", name)]
        return subprocess.call(["sudo", "-n", "env", *kept, *sys.argv])
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    script, temporary = os.path.abspath(sys.argv[0]), os.environ.get("TMPDIR", "/var/tmp")
    with tempfile.TemporaryDirectory(".lumeofs-release", dir=temporary) as place:
        work = arguments.keep or place
        os.makedirs(work, exist_ok=True)
        os.chdir(work)
        prepare(arguments, place)
        for name in () if arguments.prepare else arguments.steps or steps:
            with tempfile.TemporaryDirectory(dir=place) as hosts:
                if subprocess.call(["unshare", "--net", "--pid", "--cgroup", "--mount-proc",
                                    "--kill-child", sys.executable, "-uB", script, "--apart", name,
                                    work], cwd=hosts):
                    return 1
    return 0
