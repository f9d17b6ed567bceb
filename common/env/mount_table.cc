// SPDX-License-Identifier: Apache-2.0
#include "common/env/mount_table.h"

#include <libmount/libmount.h>

#include <algorithm>
#include <memory>

namespace lumeofs {

std::vector<HostMount> read_mount_table(const std::string& file) {
    const std::unique_ptr<libmnt_table, void (*)(libmnt_table*)> parsed(
        mnt_new_table_from_file(file.c_str()), mnt_unref_table);
    const std::unique_ptr<libmnt_iter, void (*)(libmnt_iter*)> position(
        mnt_new_iter(MNT_ITER_FORWARD), mnt_free_iter);
    std::vector<HostMount> table;
    if (!parsed || !position) return table;
    const auto text = [](const char* field) { return field == nullptr ? "" : field; };
    for (libmnt_fs* row = nullptr; mnt_table_next_fs(parsed.get(), position.get(), &row) == 0;) {
        table.push_back({.id = mnt_fs_get_id(row),
                         .parent = mnt_fs_get_parent_id(row),
                         .device = mnt_fs_get_devno(row),
                         .point = text(mnt_fs_get_target(row)),
                         .type = text(mnt_fs_get_fstype(row)),
                         .source = text(mnt_fs_get_source(row)),
                         .options = text(mnt_fs_get_options(row)),
                         .root = text(mnt_fs_get_root(row))});
    }
    return table;
}

// Follows the tree of mounts as a path lookup does: of a mount's children, the outermost wins.
const HostMount* mount_at(const std::vector<HostMount>& table, const std::string& path) {
    const HostMount* found = nullptr;
    std::vector<const HostMount*> on_path;
    for (const HostMount& mount : table) {
        // A lookup starts at the process's root, and does not cross what was mounted on that.
        if (mount.point == "/") {
            if (found == nullptr) found = &mount;
        } else if ((path + "/").starts_with(mount.point + "/")) {
            on_path.push_back(&mount);
        }
    }
    const auto is_outermost = [&](const HostMount* mount) {
        return std::ranges::find(on_path, mount->parent, &HostMount::id) == on_path.end();
    };
    for (size_t depth = 0; depth < on_path.size(); ++depth) {
        const HostMount* next = nullptr;
        for (const HostMount* mount : on_path) {
            const bool follows = depth == 0 ? is_outermost(mount) : mount->parent == found->id;
            if (follows && (next == nullptr || mount->point.size() <= next->point.size()))
                next = mount;
        }
        if (next == nullptr) break;
        found = next;
    }
    return found;
}

const HostMount* lumeofs_mount_at(const std::vector<HostMount>& table, const std::string& path) {
    const HostMount* found = mount_at(table, path);
    return found != nullptr && found->type == kMountType ? found : nullptr;
}

}  // namespace lumeofs
