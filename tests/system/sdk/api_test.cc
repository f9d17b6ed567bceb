// SPDX-License-Identifier: Apache-2.0
// The promises of lumeofs(3), on a real cluster with keys.
#include <grp.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <filesystem>
#include <set>
#include <thread>

#include "tests/system/sdk/fixture.h"

namespace lumeofs::sdk_test {
namespace {

constexpr auto take = Results::take;

std::string error(int number) { return "error " + std::to_string(number); }
ptrdiff_t count_in(const char* directory) {
    return std::distance(std::filesystem::directory_iterator(directory), {});
}
// The child's exit status, or 128 and its signal.
int in_child(const std::function<int()>& run) {
    std::fflush(nullptr);
    const pid_t child = fork();
    if (child == 0) _exit(run());
    int status = 0;
    waitpid(child, &status, 0);
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}
void in_threads(int count, const std::function<void(int)>& run) {
    std::vector<std::jthread> threads;
    for (int number = 0; number < count; ++number) threads.emplace_back(run, number);
}

// First: this process has not connected yet.
TEST_CASE("a child of a process without a connection connects; sync and close outlast it") {
    const std::string path = new_directory("child");
    CHECK(in_child([&] {
              const lumeofs_fs fs = lumeofs_connect(cluster(path).c_str(), nullptr, nullptr);
              const lumeofs_file file = lumeofs_open(fs, "f", O_WRONLY | O_CREAT, 0644);
              const std::string bytes(100'000, 'x');
              lumeofs_write(fs, file, bytes.data(), bytes.size(), 0);
              const lumeofs_file closed = lumeofs_open(fs, "g", O_WRONLY | O_CREAT, 0644);
              if (lumeofs_sync(fs, file) != 0) return 1;
              lumeofs_write(fs, closed, bytes.data(), bytes.size(), 0);
              std::exit(lumeofs_close(fs, closed) == 0 ? 0 : 1);
              return 1;
          }) == 0);
    CHECK(shell("test $(cat mnt/child/f mnt/child/g | tr -cd x | wc -c) = 200000"));
}

TEST_CASE("the process stays as it was, and gets all its signals") {
    rlimit cores = {4096, 4096}, after = {};
    // sudo may lower the hard limit, which root in a container cannot raise again.
    if (setrlimit(RLIMIT_CORE, &cores) != 0) REQUIRE(getrlimit(RLIMIT_CORE, &cores) == 0);
    const Connected c(new_directory("process"));
    CHECK(c.put("f", pattern(100'000)) == 0);
    CHECK((getrlimit(RLIMIT_CORE, &after) == 0 && after.rlim_cur == cores.rlim_cur));
    CHECK(prctl(PR_GET_DUMPABLE) == 1);
    CHECK((signal(SIGPIPE, SIG_DFL) == SIG_DFL));

    // A thread of the library that did not block it would take it, and end the process.
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGUSR1);
    pthread_sigmask(SIG_BLOCK, &set, nullptr);
    kill(getpid(), SIGUSR1);
    CHECK(c.get("f", 200'000) == pattern(100'000));
    CHECK(sigwaitinfo(&set, nullptr) == SIGUSR1);
    pthread_sigmask(SIG_UNBLOCK, &set, nullptr);

    CHECK(in_child([&] {
              return lumeofs_mkdir(c.fs, "d", 0755) != -ECHILD ||
                     lumeofs_disconnect(c.fs) != -ECHILD;
          }) == 0);
    CHECK(lumeofs_mkdir(c.fs, "d", 0755) == 0);
}

#ifndef __SANITIZE_THREAD__  // it refuses new threads in the child of a threaded process
TEST_CASE("children and grandchildren of a busy process open their own connections") {
    const std::string path = new_directory("forks");
    const Connected parent(path);
    const auto small = pattern(300'000), large = pattern(9'000'000);
    std::atomic<int> failures = 0;
    std::jthread busy([&](const std::stop_token& stop) {
        while (!stop.stop_requested()) failures += parent.put("busy", small) != 0 ? 1 : 0;
    });
    const auto reads = [&] { return Connected(path).get("0", large.size()) == large ? 0 : 3; };
    for (int round = 0; round < 8; ++round) {
        const std::string name = std::to_string(round);
        const auto& bytes = round == 0 ? large : small;
        CHECK(in_child([&] {
                  alarm(100);
                  const Connected child(path);
                  if (child.put(name.c_str(), bytes) != 0) return 2;
                  return round == 0 ? in_child(reads) : 0;
              }) == 0);
        CHECK((parent.get(name.c_str(), bytes.size()) == bytes));
    }
    CHECK(failures == 0);
}
#endif

TEST_CASE("a connect says what is wrong") {
    const std::string all = cluster();
    CHECK(lumeofs_connect(nullptr, nullptr, nullptr) == -EINVAL);
    for (const char* source : {"", "h:port", "h1,,h2", ":/"})
        CHECK((lumeofs_connect(source, nullptr, nullptr) == -EINVAL && said("HOST[:PORT]")));
    for (const char* option : {"soft", "timeout", "timeout=-1", "timeout=99999999999", ",", "x=1"})
        CHECK((lumeofs_connect(all.c_str(), nullptr, option) == -EINVAL && said("=SECONDS")));
    CHECK((lumeofs_connect(all.c_str(), "nothing", nullptr) == -EACCES && said("cannot be read")));
    CHECK((lumeofs_connect(all.c_str(), "configs/cluster.key", "") == -EACCES && said("role")));
    CHECK((lumeofs_connect(all.c_str(), "none", nullptr) == -EACCES && said("key")));
    CHECK(lumeofs_connect(all.c_str(), "configs/tenant/client.key", nullptr) == -EACCES);
    CHECK(said("/export"));
    CHECK((lumeofs_connect((all + ":/no").c_str(), nullptr, nullptr) == -ENOENT && said("/no")));
    Results results;
    results.first_do = [](int64_t) { CHECK(said("10.0.9.9:9100")); };
    CHECK(results.next(lumeofs_connect_async(
              "10.0.9.9", nullptr, "connect_timeout=1", take, &results)) == -ETIMEDOUT);

    rlimit files = {};
    getrlimit(RLIMIT_NOFILE, &files);
    const rlimit few = {8, files.rlim_max};
    setrlimit(RLIMIT_NOFILE, &few);
    const lumeofs_fs starved = lumeofs_connect(all.c_str(), "none", nullptr);
    setrlimit(RLIMIT_NOFILE, &files);
    CHECK(starved == -EMFILE);
}

TEST_CASE("bad arguments are errors") {
    const Connected c(new_directory("arguments")), other("/");
    const lumeofs_fs fs = c.fs;
    lumeofs_attr attr = {};
    lumeofs_entry entry;
    uint64_t cursor = 0;
    char byte = 0;
    const lumeofs_file file = lumeofs_open(fs, "f", O_RDWR | O_CREAT, 0644);
    for (const int64_t none : {int64_t{0}, int64_t{-1}, INT64_MAX}) {
        CHECK(lumeofs_stat(none, "/", 0, &attr) == -ENOTCONN);
        CHECK(lumeofs_disconnect(none) == -ENOTCONN);
        CHECK(lumeofs_read(fs, none, &byte, 1, 0) == -EBADF);
        CHECK(lumeofs_close(fs, none) == -EBADF);
    }
    CHECK(lumeofs_sync(file, fs) == -ENOTCONN);
    CHECK(lumeofs_sync(other.fs, file) == -EBADF);
    for (const int64_t result : {lumeofs_stat(fs, nullptr, 0, &attr),
                                 lumeofs_stat(fs, "/", 0, nullptr),
                                 lumeofs_stat(fs, "/", LUMEOFS_NOREPLACE, &attr),
                                 lumeofs_setattr(fs, "f", LUMEOFS_SET_MODE, nullptr),
                                 lumeofs_setattr(fs, "f", -1, &attr),
                                 lumeofs_list(fs, "/", nullptr, &entry, 1),
                                 lumeofs_list(fs, "/", &cursor, nullptr, 1),
                                 lumeofs_list(fs, "/", &cursor, &entry, 0),
                                 lumeofs_mkdir(fs, nullptr, 0),
                                 lumeofs_rename(fs, "f", nullptr, 0),
                                 lumeofs_rename(fs, "f", "g", LUMEOFS_NOFOLLOW),
                                 lumeofs_remove(fs, nullptr),
                                 lumeofs_symlink(fs, nullptr, "l"),
                                 lumeofs_readlink(fs, "l", nullptr, 1),
                                 lumeofs_open(fs, "f", O_ACCMODE, 0),
                                 lumeofs_open(fs, "f", O_RDONLY | O_TRUNC, 0),
                                 lumeofs_open(fs, "/", O_RDWR | O_TMPFILE, 0),
                                 lumeofs_fstat(fs, file, nullptr),
                                 lumeofs_read(fs, file, nullptr, 1, 0),
                                 lumeofs_read(fs, file, &byte, SIZE_MAX, 0),
                                 lumeofs_write(fs, file, &byte, 1, UINT64_MAX),
                                 lumeofs_sync_async(fs, file, nullptr, nullptr)}) {
        CHECK(result == -EINVAL);
    }
    CHECK(lumeofs_write(fs, file, &byte, 1, INT64_MAX) == -EFBIG);
    CHECK(lumeofs_read(fs, file, &byte, 1, INT64_MAX) == 0);
    CHECK(lumeofs_write(fs, file, nullptr, 0, 0) == 0);
    attr.size = UINT64_MAX;
    CHECK(lumeofs_setattr(fs, "f", LUMEOFS_SET_SIZE, &attr) == -EFBIG);
    CHECK(lumeofs_list(fs, "/", &(cursor = INT64_MAX), &entry, 1) == 0);
    CHECK(lumeofs_stat(fs, "", 0, &attr) == -ENOENT);
    CHECK(lumeofs_stat(fs, std::string(4096, '/').c_str(), 0, &attr) == -ENAMETOOLONG);
    CHECK(lumeofs_mkdir(fs, std::string(256, 'n').c_str(), 0755) == -ENAMETOOLONG);
    CHECK(lumeofs_mkdir(fs, "d", UINT32_MAX) == 0);
    CHECK(c.put("g", "", UINT32_MAX) == 0);
    CHECK((S_ISDIR(c.attr("d").mode) && S_ISREG(c.attr("g").mode)));
    CHECK(lumeofs_close(fs, file) == 0);
    CHECK(lumeofs_close(fs, file) == -EBADF);
    CHECK(lumeofs_disconnect(fs) == 0);
    CHECK(lumeofs_stat(fs, "/", 0, &attr) == -ENOTCONN);
}

TEST_CASE("names are those of POSIX, and no path leads above the root") {
    const Connected c(new_directory("names"));
    const lumeofs_fs fs = c.fs;
    lumeofs_attr attr;
    CHECK(lumeofs_mkdir(fs, "/d/", 0755) == 0);
    CHECK(c.put("d//f", "one") == 0);
    CHECK(c.put("g", "two") == 0);
    for (const char* there : {"d", "/", "d/..", "g"}) CHECK(lumeofs_mkdir(fs, there, 0) == -EEXIST);
    CHECK(lumeofs_mkdir(fs, "x/y", 0755) == -ENOENT);
    CHECK(lumeofs_mkdir(fs, "g/y", 0755) == -ENOTDIR);
    CHECK(lumeofs_stat(fs, "g/", 0, &attr) == -ENOTDIR);
    CHECK(c.attr("../d/../../.").ino == c.attr("/").ino);
    CHECK(lumeofs_symlink(fs, "/../d", "d/up") == 0);
    CHECK(c.get("d/up/up/f") == "one");
    CHECK((S_ISDIR(c.attr("d/up").mode) && S_ISLNK(c.attr("d/up", LUMEOFS_NOFOLLOW).mode)));
    char target[6] = "";
    CHECK(lumeofs_readlink(fs, "d/up", target, 5) == -ERANGE);
    CHECK((lumeofs_readlink(fs, "d/up", target, 6) == 5 && target == std::string("/../d")));
    CHECK(lumeofs_readlink(fs, "g", target, 6) == -EINVAL);
    CHECK(lumeofs_symlink(fs, "loop", "loop") == 0);
    CHECK(c.get("loop") == error(ELOOP));

    CHECK(lumeofs_rename(fs, "g", "d/f", LUMEOFS_NOREPLACE) == -EEXIST);
    CHECK(lumeofs_rename(fs, "g", "d", 0) == -EISDIR);
    CHECK(lumeofs_rename(fs, "g", "h/", 0) == -ENOTDIR);
    CHECK(lumeofs_rename(fs, "d", "d/e", 0) == -EINVAL);
    CHECK(lumeofs_rename(fs, "/", "e", 0) == -EINVAL);
    CHECK(lumeofs_rename(fs, "g", "d/f", 0) == 0);
    CHECK((c.get("d/f") == "two" && c.get("g") == error(ENOENT)));
    CHECK(lumeofs_remove(fs, "d") == -ENOTEMPTY);
    CHECK(lumeofs_remove(fs, "/") == -EINVAL);
    CHECK(lumeofs_remove(fs, "d/f/") == -ENOTDIR);
    for (const char* path : {"d/up", "d/f", "d"}) CHECK(lumeofs_remove(fs, path) == 0);
    CHECK(lumeofs_remove(fs, "d") == -ENOENT);
}

TEST_CASE("files are those of POSIX") {
    const Connected c(new_directory("files"));
    const lumeofs_fs fs = c.fs;
    const std::string large = pattern((3 << 20) + 5);
    CHECK(c.put("f", large) == 0);
    CHECK((c.get("f", 4 << 20) == large));
    CHECK(lumeofs_open(fs, "f", O_RDWR | O_CREAT | O_EXCL, 0644) == -EEXIST);
    CHECK(c.get("/") == error(EISDIR));
    CHECK(c.put("new/", "") == -EISDIR);
    CHECK((shell("mkfifo mnt/files/fifo") && c.get("fifo") == error(ENXIO)));
    CHECK(lumeofs_symlink(fs, "made", "link") == 0);
    CHECK(lumeofs_open(fs, "link", O_RDWR | O_CREAT | O_NOFOLLOW, 0644) == -ELOOP);
    CHECK((c.put("link", "through") == 0 && c.get("made") == "through"));

    CHECK(c.put("f", "ab") == 0);
    const lumeofs_file reader = lumeofs_open(fs, "f", O_RDONLY, 0);
    const lumeofs_file writer = lumeofs_open(fs, "f", O_WRONLY | O_APPEND | O_SYNC, 0);
    CHECK(lumeofs_write(fs, reader, "x", 1, 0) == -EBADF);
    CHECK(c.content(writer) == error(EBADF));
    CHECK(lumeofs_write(fs, writer, "cd", 2, 0) == 2);
    lumeofs_attr attr = {};
    attr.size = 3, attr.mode = 0600, attr.uid = 5, attr.gid = 6, attr.mtime_ns = -7,
    attr.atime_ns = 8;
    CHECK(lumeofs_setattr(fs, "f", 0xfc, &attr) == 0);
    CHECK(
        shell("test \"$(stat -c '%s %a %u %g %.9Y %.9X' mnt/files/f)\" = "
              "'3 600 5 6 -0.000000007 0.000000008'"));
    CHECK(lumeofs_remove(fs, "f") == 0);
    CHECK(c.content(reader) == "abc");
    CHECK((lumeofs_fstat(fs, reader, &attr) == 0 && attr.nlink == 0 && attr.mtime_ns == -7));
}

TEST_CASE("a snapshot is read through .snap, with its links") {
    const Connected c(new_directory("snapshot"));
    CHECK((c.put("f", "old") == 0 && lumeofs_mkdir(c.fs, "d", 0755) == 0));
    CHECK(lumeofs_symlink(c.fs, "../f", "d/link") == 0);
    CHECK(lumeofs_mkdir(c.fs, ".snap/then", 0755) == 0);
    CHECK(c.put("f", "new") == 0);
    CHECK(c.get(".snap/then/d/link") == "old");
    CHECK(c.get(".snap/then/./../../f") == "new");
    CHECK(c.put(".snap/then/f", "") == -EROFS);
    CHECK(lumeofs_remove(c.fs, ".snap/then/f") == -EROFS);
    CHECK(lumeofs_remove(c.fs, ".snap/then") == 0);
    CHECK(c.get(".snap/then/f") == error(ENOENT));
}

TEST_CASE("a listing has each name once, with the size that its writer has") {
    const Connected c(new_directory("list"));
    REQUIRE(shell("cd mnt/list; for n in $(seq 300); do head -c $n /dev/zero > $n; done"));
    const int held = open("mnt/list/301", O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
    REQUIRE(write(held, pattern(301).data(), 301) == 301);
    for (const size_t capacity : {size_t{7}, size_t{1}, size_t{2000}}) {
        std::vector<lumeofs_entry> page(capacity);
        std::set<std::string> names;
        uint64_t cursor = 0;
        while (const int64_t count = lumeofs_list(c.fs, "/", &cursor, page.data(), capacity)) {
            REQUIRE((count > 0 && size_t(count) <= capacity));
            for (size_t at = 0; at < size_t(count); ++at) {
                CHECK(std::to_string(page[at].attr.size) == page[at].name);
                CHECK(names.insert(page[at].name).second);
            }
        }
        CHECK(names.size() == 301);
        CHECK(lumeofs_list(c.fs, "1", &cursor, page.data(), capacity) == -ENOTDIR);
    }
    close(held);
}

TEST_CASE("a connection has the rights that the process had when it was made") {
    const Connected root(new_directory("rights"));
    REQUIRE(
        shell("cd mnt/rights; echo -n s > secret; echo -n g > ours; echo -n o > open;"
              "mkdir -m 700 shut; cp open shut; chmod 600 secret; chmod 640 ours;"
              "chmod 644 open; chgrp 52 ours; install -o 50 -m 600 /etc/lumeofs/client.key "
              "/etc/lumeofs/user.key"));
    const gid_t group = 52;
    const mode_t mask = umask(027);
    REQUIRE((setgroups(1, &group) == 0 && setegid(51) == 0 && seteuid(50) == 0));
    const Connected user("/rights", "/etc/lumeofs/user.key");
    REQUIRE((seteuid(0) == 0 && setegid(0) == 0 && setgroups(0, nullptr) == 0));
    umask(mask);
    CHECK(root.get("secret") == "s");
    CHECK((user.get("open") == "o" && user.get("ours") == "g"));
    CHECK(user.get("secret") == error(EACCES));
    CHECK(user.get("shut/open") == error(EACCES));
    CHECK(user.put("open", "x") == -EACCES);
    CHECK(lumeofs_open(user.fs, "open", O_RDWR | O_CREAT, 0644) == -EACCES);
    CHECK(lumeofs_mkdir(user.fs, "shut/d", 0755) == -EACCES);
    lumeofs_entry entry = {};
    uint64_t cursor = 0;
    CHECK(lumeofs_list(user.fs, "shut", &cursor, &entry, 1) == -EACCES);
    CHECK(lumeofs_setattr(user.fs, "open", LUMEOFS_SET_MODE, &entry.attr) == -EPERM);
    CHECK(user.put("mine", pattern(100'000), 0444) == 0);
    const lumeofs_attr mine = root.attr("mine");
    CHECK((mine.uid == 50 && mine.gid == 51 && mine.mode == (S_IFREG | 0440)));
    const lumeofs_file file = lumeofs_open(user.fs, "open", O_RDONLY, 0);
    CHECK((shell("chmod 0 mnt/rights/open") && user.content(file) == "o"));
}

TEST_CASE("a key bounds a connection as it does a mount") {
    const Connected reader("/", "configs/reader/client.key");
    const Connected tenant("/export", "configs/tenant/client.key");
    CHECK(tenant.put("f", pattern(100'000), 0400) == 0);
    CHECK((tenant.get("f", 200'000) == pattern(100'000)));
    CHECK((reader.attr("export/f").uid == 70 && reader.attr("export/f").gid == 71));
    CHECK(shell("echo s > mnt/export/secret; chmod 600 mnt/export/secret"));
    CHECK(tenant.get("secret") == error(EACCES));
    CHECK(tenant.get("../export/f") == error(ENOENT));
    CHECK(reader.put("export/f", "") == -EROFS);
    CHECK(reader.put("export/g", "") == -EROFS);
    CHECK(lumeofs_remove(reader.fs, "export/f") == -EROFS);
}

TEST_CASE("a revoked key ends the work; the log says why, and only to its function") {
    const Connected c(new_directory("revoked"), "configs/revoked/client.key");
    const lumeofs_file file = lumeofs_open(c.fs, "f", O_RDWR | O_CREAT, 0644);
    Results lines;
    const auto log = [](void* arg, const char* line) {
        if (std::string(line).find("revoked") != std::string::npos)
            take(arg, lumeofs_set_log(nullptr, nullptr));
    };
    CHECK(lumeofs_set_log(log, &lines) == 0);
    CHECK(shell("lumeofs token revoke revoked > /dev/null"));
    CHECK(lines.of(1).front() == -EDEADLK);
    CHECK(lumeofs_set_log(nullptr, nullptr) == 0);
    CHECK(lumeofs_mkdir(c.fs, "d", 0755) == -EACCES);
    CHECK(lumeofs_write(c.fs, file, "x", 1, 0) == -EIO);
}

TEST_CASE("a rotation renews the key file") {
    const Connected c("/", "configs/reader/client.key");
    CHECK(
        shell("cp configs/reader/client.key configs/old && lumeofs key rotate > /dev/null &&"
              "timeout 60 sh -c 'while cmp -s configs/old configs/reader/client.key;"
              "do sleep 0.1; done'"));
    CHECK(S_ISDIR(Connected("/", "configs/reader/client.key").attr("/").mode));
}

TEST_CASE("a mount and a connection see each other's changes, also while a callback hangs") {
    const Connected c(new_directory("both"));
    const lumeofs_file file = lumeofs_open(c.fs, "f", O_RDWR | O_CREAT, 0644);
    Results hanging, go_on;
    hanging.first_do = [&](int64_t) { go_on.of(1); };
    CHECK(lumeofs_sync_async(c.fs, file, take, &hanging) == 0);
    for (int round = 10; round < 30; ++round) {
        const std::string n = std::to_string(round);
        CHECK(lumeofs_write(c.fs, file, n.data(), 2, 0) == 2);
        CHECK(c.get(n.c_str()) == error(ENOENT));
        CHECK(shell("cd mnt/both; test $(cat f) = " + n + " && printf m" + n + " | tee f > " + n));
        CHECK((c.content(file) == "m" + n && c.get(n.c_str()) == "m" + n));
        const lumeofs_attr empty = {};
        CHECK(lumeofs_setattr(c.fs, "f", LUMEOFS_SET_SIZE, &empty) == 0);
        CHECK(lumeofs_remove(c.fs, n.c_str()) == 0);
        CHECK(shell("test ! -e mnt/both/" + n + " -a ! -s mnt/both/f"));
    }
    take(&go_on, 0);
    CHECK(hanging.of(1).front() == 0);
}

TEST_CASE("each call has a form with a callback") {
    Results r;
    const std::string source = cluster(new_directory("async"));
    const lumeofs_fs fs = r.next(lumeofs_connect_async(source.c_str(), nullptr, "", take, &r));
    lumeofs_attr attr = {};
    lumeofs_entry entry;
    uint64_t cursor = 0;
    char bytes[8] = "";
    CHECK(lumeofs_mkdir_async(fs, nullptr, 0755, take, &r) == -EINVAL);  // and no callback
    CHECK(r.next(lumeofs_mkdir_async(fs, "d", 0755, take, &r)) == 0);
    CHECK(r.next(lumeofs_mkdir_async(fs, "d", 0755, take, &r)) == -EEXIST);
    const lumeofs_file f = r.next(lumeofs_open_async(fs, "f", O_RDWR | O_CREAT, 0644, take, &r));
    CHECK(r.next(lumeofs_write_async(fs, f, "hello", 5, 0, take, &r)) == 5);
    CHECK(r.next(lumeofs_sync_async(fs, f, take, &r)) == 0);
    CHECK(r.next(lumeofs_read_async(fs, f, bytes, 7, 1, take, &r)) == 4);
    CHECK(bytes == std::string("ello"));
    CHECK((r.next(lumeofs_fstat_async(fs, f, &attr, take, &r)) == 0 && attr.size == 5));
    CHECK(r.next(lumeofs_close_async(fs, f, take, &r)) == 0);
    CHECK(r.next(lumeofs_rename_async(fs, "f", "d/g", 0, take, &r)) == 0);
    CHECK(r.next(lumeofs_symlink_async(fs, "d/g", "l", take, &r)) == 0);
    CHECK(r.next(lumeofs_readlink_async(fs, "l", bytes, 8, take, &r)) == 3);
    attr.size = 2;
    CHECK(r.next(lumeofs_setattr_async(fs, "l", LUMEOFS_SET_SIZE, &attr, take, &r)) == 0);
    CHECK((r.next(lumeofs_stat_async(fs, "d", 0, &attr, take, &r)) == 0 && S_ISDIR(attr.mode)));
    CHECK(r.next(lumeofs_list_async(fs, "d", &cursor, &entry, 1, take, &r)) == 1);
    CHECK((entry.name == std::string("g") && entry.attr.size == 2));
    CHECK(r.next(lumeofs_remove_async(fs, "l", take, &r)) == 0);
    CHECK(r.next(lumeofs_disconnect_async(fs, take, &r)) == 0);
    CHECK(r.of(0).size() == 17);
}

TEST_CASE("a callback may wait for any call but a disconnect") {
    const Connected c(new_directory("nested"));
    Results outer, ended;
    outer.first_do = [&](int64_t) {
        CHECK(said("No such file"));
        CHECK((c.put("f", "inside") == 0 && c.get("f") == "inside"));
        CHECK(lumeofs_disconnect(c.fs) == -EDEADLK);
        CHECK(lumeofs_disconnect_async(c.fs, take, &ended) == 0);
        CHECK(c.get("f") == error(ENOTCONN));
    };
    CHECK(outer.next(lumeofs_remove_async(c.fs, "nothing", take, &outer)) == -ENOENT);
    CHECK(ended.of(1).front() == 0);
}

TEST_CASE("a close waits for the writes under way, and a disconnect writes back") {
    const Connected c(new_directory("behind")), other("/behind");
    const std::string large = pattern(12 << 20);
    const lumeofs_file file = lumeofs_open(c.fs, "f", O_WRONLY | O_CREAT, 0644);
    Results results;
    for (size_t at = 0; at < large.size(); at += 4 << 20)
        CHECK(lumeofs_write_async(c.fs, file, &large[at], 4 << 20, at, take, &results) == 0);
    CHECK(lumeofs_close_async(c.fs, file, take, &results) == 0);
    CHECK(results.of(4) == std::vector<int64_t>{4 << 20, 4 << 20, 4 << 20, 0});
    CHECK((other.get("f", 13 << 20) == large));
    const lumeofs_file left = lumeofs_open(c.fs, "g", O_WRONLY | O_CREAT, 0644);
    CHECK(lumeofs_write(c.fs, left, large.data(), 100'000, 0) == 100'000);
    CHECK(lumeofs_disconnect(c.fs) == 0);
    CHECK((other.get("g", 200'000) == large.substr(0, 100'000)));
}

TEST_CASE("threads share connections; a name that is replaced is never missing") {
    const Connected one(new_directory("threads")), two("/threads");
    CHECK(one.put("current", "version") == 0);
    in_threads(8, [&](int number) {
        const Connected& c = number % 2 ? one : two;
        const std::string own = std::to_string(number);
        const lumeofs_file log = lumeofs_open(c.fs, "log", O_WRONLY | O_CREAT | O_APPEND, 0644);
        for (int round = 0; round < 20; ++round) {
            CHECK(lumeofs_write(c.fs, log, own.data(), 1, 0) == 1);
            CHECK(c.put(own.c_str(), "version") == 0);
            CHECK(lumeofs_rename(c.fs, own.c_str(), "current", 0) == 0);
            CHECK(c.get("current") == "version");
        }
        CHECK(lumeofs_close(c.fs, log) == 0);
    });
    const std::string log = one.get("log");
    for (char own = '0'; own < '8'; ++own) CHECK(std::ranges::count(log, own) == 20);
}

TEST_CASE("a disconnect among busy threads answers every call, and leaves nothing") {
    const std::string path = new_directory("race");
    const ptrdiff_t descriptors = count_in("/proc/self/fd");
    for (size_t round = 1; round <= 10; ++round) {
        const Connected c(path);
        std::atomic<size_t> accepted = 0;
        size_t answered = 0;
        Results results;
        in_threads(4, [&](int number) {
            if (number == 0) {
                results.of(round);
                CHECK(lumeofs_disconnect(c.fs) == 0);
                answered = results.of(0).size();
                return;
            }
            const std::string own = std::to_string(number);
            while (lumeofs_mkdir_async(c.fs, "d", 0755, take, &results) == 0) {
                ++accepted;
                const int64_t put = c.put(own.c_str(), pattern(10'000));
                CHECK_MESSAGE((put == 0 || put == -ECANCELED || put == -ENOTCONN), put);
            }
        });
        CHECK(answered == accepted);
    }
    // NNG closes its own a moment later, so those of the last round may be left.
    CHECK(count_in("/proc/self/fd") <= descriptors + 6);
}

TEST_CASE("the change log is read below a directory, from a cursor") {
    const Connected c(new_directory("logged"));
    std::vector<lumeofs_change> room(2);
    uint64_t cursor = 0;
    const auto read = [&](int flags = 0) {
        return lumeofs_read_changes(c.fs, "in", flags, &cursor, room.data(), room.size());
    };
    const auto news = [&] {
        std::string text;
        for (int64_t count = 0; (count = read()) > 0;) {
            for (size_t i = 0; i < size_t(count); ++i)
                text += std::to_string(room[i].kind) + room[i].old_path + ">" + room[i].path + " ";
        }
        return text;
    };
    REQUIRE(lumeofs_mkdir(c.fs, "in", 0755) == 0);
    CHECK(read() == -ENODATA);
    REQUIRE(shell("lumeofs changes keep 1h >/dev/null"));
    REQUIRE(lumeofs_mkdir(c.fs, "in/old", 0755) == 0);
    CHECK(lumeofs_read_changes(c.fs, "in", LUMEOFS_FROM_NOW, &cursor, nullptr, 0) == 0);
    REQUIRE(lumeofs_symlink(c.fs, "target", "in/old/a") == 0);
    REQUIRE(lumeofs_rename(c.fs, "in/old/a", "in/b", 0) == 0);
    REQUIRE(lumeofs_rename(c.fs, "in/b", "outside", 0) == 0);
    REQUIRE(lumeofs_remove(c.fs, "outside") == 0);
    const lumeofs_attr mode = c.attr("in/old");
    REQUIRE(lumeofs_setattr(c.fs, "in", LUMEOFS_SET_MTIME, &mode) == 0);
    CHECK(news() == "1>old/a 3old/a>b 3b> 6>. ");
    CHECK(read(LUMEOFS_WAIT) == 0);

    REQUIRE(shell("lumeofs changes keep 0 >/dev/null && lumeofs changes keep 1h >/dev/null"));
    CHECK(news() == "0> ");
    CHECK(read(LUMEOFS_NOFOLLOW) == -EINVAL);
    CHECK(lumeofs_read_changes(c.fs, "in", 0, &cursor, room.data(), 0) == -EINVAL);
    const Connected squashed("/logged", "configs/squashed/client.key");
    CHECK(lumeofs_read_changes(squashed.fs, "/", 0, &cursor, room.data(), 1) == -EPERM);
    REQUIRE(shell("lumeofs changes keep 0 >/dev/null"));
}

TEST_CASE("without a cluster calls wait, or time out, or are ended by a disconnect") {
    const Connected hard(new_directory("away")), soft("/away", nullptr, "timeout=2");
    const Connected ending("/away", nullptr, "timeout=3");
    const lumeofs_file file = lumeofs_open(ending.fs, "f", O_WRONLY | O_CREAT, 0644);
    CHECK(lumeofs_write(ending.fs, file, "lost", 4, 0) == 4);
    Results waiting, cancelled;
    REQUIRE(shell("kill -STOP $METAD_PIDS"));
    CHECK(lumeofs_mkdir_async(hard.fs, "waited", 0755, take, &waiting) == 0);
    CHECK(lumeofs_mkdir(soft.fs, "maybe", 0755) == -ETIMEDOUT);
    CHECK(lumeofs_sync_async(ending.fs, file, take, &cancelled) == 0);
    CHECK(lumeofs_close_async(ending.fs, file, take, &cancelled) == 0);
    CHECK(lumeofs_disconnect(ending.fs) == -EIO);
    CHECK(cancelled.of(0) == std::vector<int64_t>{-ECANCELED, -ECANCELED});
    CHECK(waiting.of(0).empty());
    REQUIRE(shell("kill -CONT $METAD_PIDS"));
    CHECK(waiting.of(1).front() == 0);
    CHECK(shell("test -d mnt/away/waited"));
}

}  // namespace
}  // namespace lumeofs::sdk_test
