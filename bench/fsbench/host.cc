// SPDX-License-Identifier: Apache-2.0
#include "bench/fsbench/host.h"

#include <fcntl.h>
#include <spawn.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <latch>

#include "common/base/prng.h"
#include "common/env/real_loop.h"

namespace lumeofs::fsbench {
namespace {

constexpr const char* kDropCaches = "/proc/sys/vm/drop_caches";

// An idle interval between measurements. No result's correctness depends on its length.
void idle_for(Nanos interval) {
    std::latch elapsed(1);
    RealLoop loop;
    loop.run_and_wait([&] { loop.after(interval, [&] { elapsed.count_down(); }); });
    elapsed.wait();
    loop.stop();
}

void write_back(const Options& options) {
    if (!options.shares_host) return sync();
    const int directory = open_or_fail(options.directory, O_RDONLY | O_DIRECTORY);
    syncfs(directory);
    close(directory);
}

}  // namespace

void fail(const std::string& reason) {
    fprintf(stderr, "fsbench: %s\n", reason.c_str());
    exit(1);
}

std::string numbered(const std::string& prefix, size_t number) {
    char digits[24];
    snprintf(digits, sizeof digits, "%06zu", number);
    return prefix + digits;
}

std::string random_bytes(size_t size, uint64_t seed) {
    Prng random(seed);
    std::string bytes(size, '\0');
    for (char& byte : bytes) byte = static_cast<char>(random.next());
    return bytes;
}

void make_directory(const std::string& path) {
    if (mkdir(path.c_str(), 0755) != 0 && errno != EEXIST) fail(path + ": " + strerror(errno));
}

void remove_tree(const std::string& path) {
    std::error_code error;
    std::filesystem::remove_all(path, error);
    if (error) fail("cannot remove " + path + ": " + error.message());
}

int open_or_fail(const std::string& path, int flags) {
    const int descriptor = open(path.c_str(), flags, 0644);
    if (descriptor < 0) fail(path + ": " + strerror(errno));
    return descriptor;
}

bool write_all(int descriptor, std::string_view bytes) {
    while (!bytes.empty()) {
        const ssize_t written = write(descriptor, bytes.data(), bytes.size());
        if (written <= 0) return false;
        bytes.remove_prefix(size_t(written));
    }
    return true;
}

int run_script(const std::string& script,
               const std::vector<std::string>& arguments,
               double seconds_max) {
    std::vector<std::string> words = {"bash", "-c", "exec >/dev/null\n" + script, "fsbench"};
    if (seconds_max > 0) words.insert(words.begin(), {"timeout", std::to_string(seconds_max)});
    words.insert(words.end(), arguments.begin(), arguments.end());
    std::vector<char*> argv(words.size() + 1);
    for (size_t i = 0; i < words.size(); ++i) argv[i] = words[i].data();
    pid_t child = 0;
    if (const int error = posix_spawnp(&child, argv[0], nullptr, nullptr, argv.data(), environ))
        fail(words[0] + ": " + strerror(error));
    int status = 0;
    if (waitpid(child, &status, 0) < 0) fail(words[0] + ": " + strerror(errno));
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

std::string suffix(Cache state) {
    if (state == Cache::warm) return "_warm";
    return state == Cache::cold ? "_cold" : "_remount";
}

bool can_drop_caches() { return access(kDropCaches, W_OK) == 0; }

void cool_down(const Options& options) {
    write_back(options);
    idle_for(100 * kMillisecond);
}

bool prepare(const Options& options, Cache state) {
    if (state == Cache::warm) {
        cool_down(options);
        return true;
    }
    if (options.shares_host) return false;
    if (state == Cache::cold ? !can_drop_caches() : options.remount_command.empty()) return false;
    sync();
    if (state == Cache::cold) {
        const int control = open_or_fail(kDropCaches, O_WRONLY);
        if (!write_all(control, "3\n")) fail(std::string(kDropCaches) + ": " + strerror(errno));
        close(control);
    }
    // A FUSE daemon's own cache survives drop_caches, so a cold workload needs the remount too.
    if (!options.remount_command.empty() && run_script(options.remount_command, {}) != 0)
        fail("the remount command failed: " + options.remount_command);
    idle_for(300 * kMillisecond);  // FUSE daemons are still processing FORGET requests
    return true;
}

void age_directories(const Options& options) {
    if (prepare(options, Cache::remount)) return;
    write_back(options);
    idle_for(12 * kSecond);  // LumeoFS keeps an idle directory lease 5 s, and a write lease 10 s
}

}  // namespace lumeofs::fsbench
