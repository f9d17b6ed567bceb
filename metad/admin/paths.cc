// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/paths.h"
#include <fmt/format.h>

namespace lumeofs::metad {

std::string Paths::of(InodeId ino) {
    if (ino == kRootInode) return "/";
    if (const auto known = paths_.find(ino); known != paths_.end()) return known->second;
    if (!ino || rows_left_ == 0) return "";
    --rows_left_;
    const InodeId parent = files_.parent_of(ino);
    const std::string above = of(parent);
    if (above.empty()) return paths_[ino];
    const auto [directory, fresh] = directories_.try_emplace(parent);
    if (fresh) {
        const auto names = files_.first_names(parent, rows_left_ * 3 / 4);
        rows_left_ -= static_cast<uint32_t>(names.size());
        directory->second.insert(names.begin(), names.end());
    }
    const auto name = directory->second.find(ino);
    if (name == directory->second.end()) return paths_[ino];
    return paths_[ino] = (parent == kRootInode ? "" : above) + "/" + name->second;
}

std::string Paths::called(InodeId ino) {
    const std::string path = of(ino);
    return path.empty() ? "inode " + ino.to_string() : path;
}

Result<InodeId> inode_at(FileReads& files, const std::string& path) {
    if (path.empty() || path.size() > kMaxPathBytes)
        return Status(Errc::inval, "give a path of up to 4096 bytes, or an inode");
    InodeId ino = kRootInode;
    for (size_t at = 0, end = 0; at < path.size(); at = end + 1) {
        end = std::min(path.find('/', at), path.size());
        const std::string name = path.substr(at, end - at);
        const auto next = name.empty() ? ino : files.resolve(ino, name);
        if (!next) {
            return Status(
                Errc::noent,
                fmt::format("no '{}' in the path {}, which begins at the root of the file system",
                            name,
                            path));
        }
        ino = *next;
    }
    return ino;
}

}  // namespace lumeofs::metad
