// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/sqlite/damaged_state.h"

#include "metad/namespace/sqlite/copy_witness.h"

namespace lumeofs::metad {
namespace {

// In this order: the others are void without the first.
constexpr const char* kFiles[] = {"", "-wal", CopyWitness::kSuffix};

Status remove_files(FileSystem& fs, const std::string& path) {
    for (const char* suffix : kFiles) {
        LFS_ASSIGN(const bool there, fs.exists(path + suffix));
        if (there) LFS_TRY(fs.remove(path + suffix));
    }
    return Status();
}

// Nothing is done if there is no `from`.
Status move_files(FileSystem& fs, const std::string& from, const std::string& to) {
    LFS_ASSIGN(const bool there, fs.exists(from));
    if (!there) return Status();
    LFS_TRY(remove_files(fs, to));
    for (const char* suffix : kFiles) {
        LFS_ASSIGN(const bool has, fs.exists(from + suffix));
        if (has) LFS_TRY(fs.rename(from + suffix, to + suffix));
    }
    return fs.sync_dir(parent_dir(from));
}

}  // namespace

Status set_state_aside(FileSystem& fs, const std::string& path) {
    return move_files(fs, path, path + ".damaged");
}

Status put_damaged_state_back(FileSystem& fs, const std::string& path) {
    return move_files(fs, path + ".damaged", path);
}

Status remove_damaged_state(FileSystem& fs, const std::string& path) {
    return remove_files(fs, path + ".damaged");
}

}  // namespace lumeofs::metad
