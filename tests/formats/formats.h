// SPDX-License-Identifier: Apache-2.0
// What the tests of formats are made of: samples, each written by the present code, and read from
// fixtures that the present code or an earlier one has written.
//
// The sample of a format never changes, so that every fixture of it, of whichever revision, has the
// same contents. The additions of a later revision get a sample of their own.
#pragma once

#include <fmt/format.h>

#include <map>
#include <set>
#include <string>

#include "common/base/bytes.h"
#include "common/base/checksum.h"
#include "doctest/doctest.h"
#include "tests/support/world/sim_disk.h"

namespace lumeofs::formats {

using Files = std::map<std::string, Bytes>;  // by path

struct Format {
    const char* name;
    uint64_t revision;                   // that the present code writes
    const char* constant;                // where it says so
    Files (*write)();                    // the sample
    void (*read)(const Files& fixture);  // CHECKs that all of the sample is in it
    // False: the same state may have other bytes, by what led to it or by the release of SQLite.
    bool same_bytes = true;
};

extern const Format kWire;
extern const Format kMembership;
extern const Format kMetadRaft;
extern const Format kMetadDatabase;
extern const Format kMetadTables;
extern const Format kBackup;
extern const Format kChunkdIdentity;
extern const Format kChunkdDisk;
extern const Format kChunkdFamilies;
extern const Format kChunkdDisplaced;
extern const Format kChunkdRecords;
extern const Format kShards;

// A line for everything that messages, log and disks know by its number: fields, members of unions,
// values of enumerations. `folder` has the compiled schemas.
std::set<std::string> numbers(const std::string& folder);

inline Files files_of(sim::SimDisk& disk) {
    Files files;
    for (const std::string& path : disk.files()) {
        auto bytes = read_file(disk, path, UINT32_MAX);
        REQUIRE(bytes.is_ok());
        files[path] = std::move(*bytes);
    }
    return files;
}

inline void put_files(sim::SimDisk& disk, const Files& files) {
    for (const auto& [path, bytes] : files) {
        REQUIRE(disk.make_dirs(parent_dir(path)).is_ok());
        REQUIRE(replace_file(disk, path, bytes).is_ok());
    }
}

// A text file as a later release may write it: another number behind `key`, and the last line, with
// the checksum, fits.
inline Bytes of_later_release(View file, const std::string& key, const char* last_line) {
    std::string text(as_text(file));
    text.resize(text.rfind('\n', text.size() - 2) + 1);
    text.insert(text.find(key) + key.size(), 1, '9');
    text += fmt::format(fmt::runtime(last_line), checksum(as_view(text)));
    return Bytes(text.begin(), text.end());
}

}  // namespace lumeofs::formats
