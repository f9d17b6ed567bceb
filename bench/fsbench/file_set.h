// SPDX-License-Identifier: Apache-2.0
// Numbered files that a fixed number of threads work on.
#pragma once

#include <string>
#include <vector>

#include "bench/fsbench/host.h"
#include "bench/fsbench/measure.h"

namespace lumeofs::fsbench {

struct FileSet {
    static FileSet in_one_directory(const std::string& directory, size_t threads, size_t count) {
        make_directory(directory);
        FileSet files{{}, count};
        for (size_t thread = 0; thread < threads; ++thread)
            files.prefixes.push_back(numbered(directory + "/t", thread));
        return files;
    }

    static FileSet in_directory_per_thread(const std::string& parent,
                                           size_t threads,
                                           size_t count) {
        FileSet files = in_one_directory(parent, threads, count);
        for (std::string& prefix : files.prefixes) {
            make_directory(prefix);
            prefix += '/';
        }
        return files;
    }

    // The workload that calls `action` with the path of each file. It refers to this set.
    Workload each(const std::function<bool(const std::string&)>& action) const {
        const auto operation = [this, action](size_t thread, size_t index) {
            return action(numbered(prefixes[thread] + 'f', index));
        };
        return {prefixes.size(), count, operation};
    }

    std::vector<std::string> prefixes;  // one per thread
    size_t count;
};

}  // namespace lumeofs::fsbench
