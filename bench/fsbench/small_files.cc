// SPDX-License-Identifier: Apache-2.0
// The group "small": writing and reading whole files of 4 KiB.
#include <fcntl.h>
#include <unistd.h>

#include <cmath>

#include "bench/fsbench/file_set.h"
#include "bench/fsbench/groups.h"

namespace lumeofs::fsbench {
namespace {

bool write_file(const std::string& path, std::string_view contents, bool durable) {
    const int descriptor = open(path.c_str(), O_CREAT | O_EXCL | O_WRONLY, 0644);
    if (descriptor < 0) return false;
    const bool written = write_all(descriptor, contents) && (!durable || fsync(descriptor) == 0);
    return close(descriptor) == 0 && written;
}

bool file_equals(const std::string& path, std::string_view contents) {
    const int descriptor = open(path.c_str(), O_RDONLY);
    if (descriptor < 0) return false;
    char buffer[2 * kSmallIoBytes];
    const ssize_t size = read(descriptor, buffer, sizeof buffer);
    close(descriptor);
    return size >= 0 && std::string_view(buffer, size_t(size)) == contents;
}

}  // namespace

void run_small_files(const Options& options, const std::string& root) {
    const size_t threads = options.threads, count = options.small_files;
    const std::string contents = random_bytes(kSmallIoBytes, 7);
    const auto run_writes = [&](FileSet& files, bool durable) {
        const Workload workload = files.each(
            [&](const std::string& path) { return write_file(path, contents, durable); });
        const char* name = durable ? "small_write_fsync" : "small_write";
        files.count = run(options, with_threads(name, workload.threads), workload);
        cool_down(options);
    };
    const auto run_reads = [&](const FileSet& files, Cache state) {
        if (!prepare(options, state)) return;
        const Workload workload =
            files.each([&](const std::string& path) { return file_equals(path, contents); });
        if (state == Cache::warm) measure(workload, INFINITY);
        run(options, with_threads("small_read" + suffix(state), workload.threads), workload);
    };
    auto serial = FileSet::in_one_directory(root + "/plain", 1, count);
    auto parallel = FileSet::in_directory_per_thread(root + "/plain", threads, count);
    auto synced_serial = FileSet::in_one_directory(root + "/synced", 1, count / 2);
    auto synced_parallel = FileSet::in_directory_per_thread(root + "/synced", threads, count / 2);
    cool_down(options);
    run_writes(serial, false);
    run_writes(parallel, false);
    run_writes(synced_serial, true);
    run_writes(synced_parallel, true);
    run_reads(serial, Cache::warm);
    run_reads(serial, Cache::cold);
    run_reads(parallel, Cache::cold);
    run_reads(serial, Cache::remount);
}

}  // namespace lumeofs::fsbench
