// SPDX-License-Identifier: Apache-2.0
// The group "existing": changes in directories that the mount has not just created.
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmath>
#include <cstdio>

#include "bench/fsbench/file_set.h"
#include "bench/fsbench/groups.h"

namespace lumeofs::fsbench {
namespace {

constexpr size_t kLineBytes = 100;

using Change = std::function<bool(const std::string& path)>;

struct NamedChange {
    std::string name;
    Change change;
    size_t threads = 1;
};

Change open_write_close(int flags, const std::string& contents) {
    return [flags, contents](const std::string& path) {
        const int descriptor = open(path.c_str(), O_WRONLY | flags, 0644);
        if (descriptor < 0) return false;
        const bool written = write_all(descriptor, contents);
        return close(descriptor) == 0 && written;
    };
}

}  // namespace

void run_existing_trees(const Options& options, const std::string& root) {
    const Change create = open_write_close(O_CREAT | O_EXCL, random_bytes(kSmallIoBytes, 7));
    const Change append = open_write_close(O_APPEND, random_bytes(kLineBytes, 8));
    const std::string log = root + "/log";
    if (!create(log)) fail("cannot create " + log);
    const Change touch = open_write_close(O_CREAT | O_EXCL, "");
    const Change create_empty = [&](const auto& path) { return touch(path + 'n'); };
    const Change move = [](const auto& path) {
        return rename(path.c_str(), (path + 'r').c_str()) == 0;
    };
    const Change remove = [](const auto& path) { return unlink(path.c_str()) == 0; };
    const std::vector<NamedChange> changes = {
        {"create", [&](const auto& path) { return create(path + 'n'); }},
        {"create_empty", create_empty},
        {"rewrite", open_write_close(O_TRUNC, random_bytes(kSmallIoBytes, 9))},
        {"append_close", [&](const auto&) { return append(log); }},
        {"rename", move},
        {"chmod", [](const auto& path) { return chmod(path.c_str(), 0600) == 0; }},
        {"unlink", remove},
        {"create_empty_16t", create_empty, 16},
        {"rename_16t", move, 16},
        {"unlink_16t", remove, 16},
    };

    // Each workload has its own directory, so that none inherits leases from the one before.
    std::vector<FileSet> sets;
    for (const NamedChange& one : changes) {
        const size_t count = options.existing_files * (one.threads == 1 ? 1 : 4);
        auto files = FileSet::in_directory_per_thread(root + '/' + one.name, one.threads, count);
        const Measurement made = measure(files.each(create), options.workload_seconds_max);
        if (made.errors > 0) fail("cannot create the files in " + root);
        files.count = made.common_operations;
        sets.push_back(std::move(files));
    }
    age_directories(options);
    for (size_t i = 0; i < changes.size(); ++i) {
        // The cold workloads measure lookups; these measure only the change.
        measure(sets[i].each([](const auto& path) { return access(path.c_str(), F_OK) == 0; }),
                INFINITY);
        cool_down(options);
        run(options, "existing_" + changes[i].name, sets[i].each(changes[i].change));
    }
}

}  // namespace lumeofs::fsbench
