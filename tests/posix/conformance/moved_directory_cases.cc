// SPDX-License-Identifier: Apache-2.0
// Directories that another mount (--second DIR) moves or removes while this one uses them.
#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <climits>
#include <cstdio>
#include <thread>

#include "tests/posix/conformance/framework.h"

namespace lumeofs::conformance {
namespace {

// The other mount removes a directory in which a program stands, and then the one above it.
void removed_under_us() {
    make_dir("up");
    make_dir("up/d");
    write_file("up/d/f", "x");
    const std::string other = there("up");
    expect_ok(chdir("up/d"), "chdir");
    int dir = open_or_fail(".", O_RDONLY | O_DIRECTORY);
    expect_ok(unlink((other + "/d/f").c_str()), "unlink there");
    expect_ok(rmdir((other + "/d").c_str()), "rmdir there");
    for (int round = 0; round < 2; ++round) {
        expect_eq(0, stat_of(".").st_nlink, "links of the working directory");
        expect_eq(0, fstat_of(dir).st_nlink, "links of the open directory");
        expect_errno(ENOENT, open("f", O_RDONLY), "open");
        expect_errno(ENOENT, open("f", O_WRONLY | O_CREAT, 0644), "create");
        expect_errno(ENOENT, mkdir("sub", 0755), "mkdir");
        expect_errno(ENOENT, symlink("a", "b"), "symlink");
        expect_errno(ENOENT, rename("f", "g"), "rename");
        expect(!exists("f"), "the file is gone");
        if (round == 0) expect_ok(rmdir(other.c_str()), "rmdir of the parent there");
    }
}

// No name is looked up for it. "" stands for ENOENT.
std::string working_directory() {
    char path[PATH_MAX];
    return getcwd(path, sizeof path) != nullptr ? path : "";
}

// getcwd follows before `change` returns, but the change waits only 0.5 s for that, and changes in
// the 10 s after such a miss do not wait (docs/POSIX.md). A small run shares a busy machine: there,
// getcwd may follow later in those cases. The 10 s then pass, so the next change is checked fully.
void expect_followed(const std::string& expected, const std::function<long()>& change) {
    using std::chrono::milliseconds, std::chrono::seconds, std::chrono::steady_clock;
    const auto began = steady_clock::now();
    static auto no_wait_until = began + seconds(10);  // an earlier case may have had a miss
    expect_ok(change(), "change through the other mount");
    const auto ended = steady_clock::now();
    if (ended - began >= milliseconds(500)) no_wait_until = ended + seconds(10);
    if (small_run() && began < no_wait_until && working_directory() != expected) {
        std::this_thread::sleep_until(no_wait_until);
        while (working_directory() != expected && steady_clock::now() - began < seconds(60))
            usleep(10000);
    }
    expect_text(expected, working_directory(), "getcwd");
}

void getcwd_follows() {
    for (const char* name : {"a", "b", "a/d", "a/d/sub", "b/empty"}) make_dir(name);
    char path[PATH_MAX];
    const std::string here = getcwd(path, sizeof path), other = there("");
    const auto move = [&](const char* from, const char* to, unsigned flags = 0) {
        return renameat2(AT_FDCWD, (other + from).c_str(), AT_FDCWD, (other + to).c_str(), flags);
    };
    expect_ok(chdir("a/d/sub"), "chdir");
    expect_followed(here + "/b/e/sub", [&] {
        expect_ok(move("a/d", "b/e"), "rename there");
        return mkdir((other + "a/d").c_str(), 0755);
    });
    expect_followed(here + "/b/e/new", [&] { return move("b/e/sub", "b/e/new"); });
    expect_followed(here + "/b/empty", [&] { return move("b/e/new", "b/empty"); });
    for (const char* place : {"/a/d", "/b/empty"})
        expect_followed(here + place, [&] { return move("a/d", "b/empty", RENAME_EXCHANGE); });
    expect_ok(rename("../empty", "../own"), "rename here");
    const int held = open_or_fail(here + "/a/d", O_RDONLY | O_DIRECTORY);
    expect_followed("", [&] { return move("a/d", "b/own"); });
    expect_ok(fchdir(held), "fchdir");
    expect_text(here + "/b/own", working_directory(), "getcwd");
    expect_followed("", [&] { return rmdir((other + "b/own").c_str()); });
    // Twice, because a small run may excuse the first.
    expect_ok(chdir((here + "/b/e").c_str()), "chdir");
    expect_followed("", [&] { return rmdir((other + "b/e").c_str()); });
}

// The other mount exchanges two directories of different parents. Both paths lead somewhere all the
// time.
void exchanged_beside_us() {
    for (const char* name : {"a", "b", "a/d", "b/d"}) make_dir(there(name));
    for (const char* name : {"a/d/f", "b/d/f"}) write_file(there(name), "x");
    for (const char* name : {"a/d", "b/d"}) open_or_fail(name, O_RDONLY);  // the kernel keeps them
    const pid_t mover = spawn([] {
        const std::string a = there("a/d"), b = there("b/d");
        while (!exists(there("end"))) {
            expect_ok(renameat2(AT_FDCWD, a.c_str(), AT_FDCWD, b.c_str(), RENAME_EXCHANGE),
                      "exchange there");
        }
    });
    std::vector<pid_t> pids;
    for (const char* name : {"a/d/f", "b/d/f", "a/d/f", "b/d/f"}) {
        pids.push_back(spawn([name] {
            struct stat st {};
            for (int i = 0; i < sized(500, 100); ++i)
                expect_ok(stat(name, &st), "stat below an exchanged directory");
        }));
    }
    join_all(pids);
    write_file(there("end"), "");
    join(mover);
}

// The other mount moves a directory to and fro, while names are made and removed beside it here:
// whoever looks for it finds it or not, and no other error.
void moved_beside_us() {
    for (const char* name : {"a", "b", "a/d", "a/d/sub"}) make_dir(name);
    write_file("a/d/sub/f", "x");
    open_or_fail("a/d/sub", O_RDONLY);  // the kernel keeps it
    pid_t mover = spawn([] {
        for (int i = 0; i < sized(300, 30); ++i) {
            const std::string a = there("a/d"), b = there("b/d");
            const bool back = i % 2 == 1;
            expect_ok(rename((back ? b : a).c_str(), (back ? a : b).c_str()), "rename there");
        }
        write_file(there("end"), "");
    });
    std::vector<pid_t> pids;
    for (int worker = 0; worker < 3; ++worker) {
        pids.push_back(spawn([worker] {
            const std::string name = "/n" + std::to_string(worker);
            while (!exists("end")) {
                for (const std::string parent : {"a", "b"}) {
                    expect_ok(mkdir((parent + name).c_str(), 0755), "mkdir beside it");
                    expect_ok(rmdir((parent + name).c_str()), "rmdir beside it");
                    struct stat st {};
                    if (stat((parent + "/d/sub/f").c_str(), &st) == 0) continue;
                    expect_errno(ENOENT, -1, "stat in the directory that moves");
                }
            }
        }));
    }
    join(mover);
    join_all(pids);
}

// Programs here change both parents, and rename between them, until "end" is there.
std::vector<pid_t> keep_busy() {
    std::vector<pid_t> pids;
    for (int worker = 0; worker < 3; ++worker) {
        pids.push_back(spawn([name = "/n" + std::to_string(worker)] {
            while (!exists("end")) {
                make_dir("a" + name);
                expect_ok(rename(("a" + name).c_str(), ("b" + name).c_str()), "rename beside it");
                expect_ok(rmdir(("b" + name).c_str()), "rmdir beside it");
            }
        }));
    }
    return pids;
}

void getcwd_follows_on_a_busy_mount() {
    for (const char* name : {"a", "b", "a/d", "a/d/sub"}) make_dir(name);
    char path[PATH_MAX];
    const std::string here = getcwd(path, sizeof path), other = there("");
    const std::vector<pid_t> pids = keep_busy();
    expect_ok(chdir("a/d/sub"), "chdir");
    for (int i = 0; i < sized(40, 10); ++i) {
        const std::string from = i % 2 == 0 ? "a/d" : "b/d", to = i % 2 == 0 ? "b/d" : "a/d";
        expect_followed(here + "/" + to + "/sub",
                        [&] { return rename((other + from).c_str(), (other + to).c_str()); });
    }
    write_file(here + "/end", "");
    join_all(pids);
}

// Both mounts move one directory to and fro, or exchange two. Each rename wins or finds no source.
void race_for_directory(unsigned flags) {
    for (const char* name : {"a", "b", "a/d"}) make_dir(name);
    if (flags == RENAME_EXCHANGE) make_dir("b/d");
    for (const std::string& kept : {std::string("a/d"), there("a/d")}) open_or_fail(kept, O_RDONLY);
    std::vector<pid_t> pids;
    for (const std::string& top : {std::string(), there(""), std::string(), there("")}) {
        pids.push_back(spawn([a = top + "a/d", b = top + "b/d", flags] {
            for (int i = 0; i < sized(300, 30); ++i) {
                const std::string &from = i % 2 == 0 ? a : b, &to = i % 2 == 0 ? b : a;
                const int result = renameat2(AT_FDCWD, from.c_str(), AT_FDCWD, to.c_str(), flags);
                if (result == 0 || (errno == ENOENT && flags != RENAME_EXCHANGE)) continue;
                expect_ok(result, "rename that races");
            }
        }));
    }
    join_all(pids);
    for (const std::string& top : {std::string(), there("")}) {
        expect_eq(flags == RENAME_EXCHANGE ? 2 : 1,
                  exists(top + "a/d") + exists(top + "b/d"),
                  "directories at the end");
    }
}

void renames_race() { race_for_directory(0); }
void exchanges_race() { race_for_directory(RENAME_EXCHANGE); }

}  // namespace

void add_moved_directory_cases(Cases& cases) {
    cases.insert(cases.end(),
                 {
                     {"two_mounts/removed_under_us", removed_under_us},
                     // No rename waits for a mount that moves a directory itself.
                     {.name = "two_mounts/getcwd_follows", .run = getcwd_follows, .alone = true},
                     {"two_mounts/exchanged_beside_us", exchanged_beside_us},
                     {"two_mounts/moved_beside_us", moved_beside_us},
                     {.name = "two_mounts/getcwd_follows_on_a_busy_mount",
                      .run = getcwd_follows_on_a_busy_mount,
                      .alone = true},
                     // The clean-up needs the kernel's rename lock, which another race would hold.
                     {.name = "two_mounts/renames_race", .run = renames_race, .alone = true},
                     {.name = "two_mounts/exchanges_race", .run = exchanges_race, .alone = true},
                 });
}

}  // namespace lumeofs::conformance
