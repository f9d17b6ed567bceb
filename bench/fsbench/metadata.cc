// SPDX-License-Identifier: Apache-2.0
// The group "meta": operations on empty files and directories.
#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmath>
#include <cstdio>

#include "bench/fsbench/file_set.h"
#include "bench/fsbench/groups.h"
#include "bench/monotonic_seconds.h"

namespace lumeofs::fsbench {
namespace {

using Path = const std::string&;

bool create_file(Path path) {
    const int descriptor = open(path.c_str(), O_CREAT | O_EXCL | O_WRONLY, 0644);
    return descriptor >= 0 && close(descriptor) == 0;
}

bool open_and_close(Path path) {
    const int descriptor = open(path.c_str(), O_RDONLY);
    return descriptor >= 0 && close(descriptor) == 0;
}

bool stat_file(Path path) {
    struct stat attributes {};
    return lstat(path.c_str(), &attributes) == 0;
}

bool rename_file(Path path) { return rename(path.c_str(), (path + 'r').c_str()) == 0; }
bool unlink_file(Path path) { return unlink(path.c_str()) == 0; }
bool unlink_renamed(Path path) { return unlink_file(path + 'r'); }
bool create_directory(Path path) { return mkdir((path + 'd').c_str(), 0755) == 0; }
bool remove_directory(Path path) { return rmdir((path + 'd').c_str()) == 0; }

void run_stat(const Options& options, const FileSet& files, Cache state) {
    if (!prepare(options, state)) return;
    const Workload workload = files.each(stat_file);
    if (state == Cache::warm) measure(workload, INFINITY);
    run(options, with_threads("stat" + suffix(state), workload.threads), workload);
}

// The system calls of `ls -l`.
Measurement list_directory(Path path, double seconds_max) {
    return measure([&](Measurement& result) {
        const double deadline = monotonic_seconds() + seconds_max;
        result.unit = "entries/s";
        DIR* directory = opendir(path.c_str());
        if (!directory) {
            ++result.errors;
            return;
        }
        while (const dirent* entry = readdir(directory)) {
            if (entry->d_name[0] == '.') continue;
            struct stat attributes {};
            if (fstatat(dirfd(directory), entry->d_name, &attributes, AT_SYMLINK_NOFOLLOW) != 0)
                ++result.errors;
            if (++result.operations % 256 == 0 && monotonic_seconds() > deadline) break;
        }
        closedir(directory);
    });
}

void run_listings(const Options& options, Path directory) {
    const double seconds_max = options.workload_seconds_max;
    const auto files = FileSet::in_one_directory(directory, options.threads, options.listed_files);
    measure(files.each(create_file), 4 * seconds_max);
    for (const Cache state : {Cache::warm, Cache::cold, Cache::remount}) {
        if (!prepare(options, state)) continue;
        if (state == Cache::warm) list_directory(directory, seconds_max);
        report(options, "ls_l" + suffix(state), list_directory(directory, seconds_max));
    }
}

}  // namespace

void run_metadata(const Options& options, const std::string& root) {
    const size_t threads = options.threads, count = options.metadata_files;
    auto serial = FileSet::in_one_directory(root + "/serial", 1, count);
    auto separate = FileSet::in_directory_per_thread(root + "/separate", threads, count);
    auto shared = FileSet::in_one_directory(root + "/shared", threads, count);
    // Later workloads use only the files that this one reached within its time limit.
    const auto modify = [&](const std::string& name, FileSet& files, bool (*action)(Path)) {
        cool_down(options);
        files.count = run(options, name, files.each(action));
    };
    modify("create_1t", serial, create_file);
    modify(with_threads("create", threads) + "_dirs", separate, create_file);
    modify(with_threads("create", threads) + "_shared", shared, create_file);
    for (const Cache state : {Cache::warm, Cache::cold}) {
        run_stat(options, serial, state);
        run_stat(options, separate, state);
    }
    run_stat(options, serial, Cache::remount);
    cool_down(options);
    run(options, "open_close_1t", serial.each(open_and_close));
    run(options, with_threads("open_close", threads), separate.each(open_and_close));
    modify("rename_1t", serial, rename_file);
    modify("unlink_1t", serial, unlink_renamed);
    modify(with_threads("unlink", threads) + "_dirs", separate, unlink_file);
    modify(with_threads("unlink", threads) + "_shared", shared, unlink_file);
    serial.count = count / 2;
    modify("mkdir_1t", serial, create_directory);
    modify("rmdir_1t", serial, remove_directory);
    run_listings(options, root + "/listed");
}

}  // namespace lumeofs::fsbench
