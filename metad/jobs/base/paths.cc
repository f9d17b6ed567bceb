// SPDX-License-Identifier: Apache-2.0
#include "metad/jobs/base/paths.h"
#include <fmt/format.h>

namespace lumeofs::metad {
namespace {

std::optional<InodeId> follow_path(FileReads& files,
                                   InodeId root,
                                   const std::string& path,
                                   std::string* name) {
    std::optional<InodeId> ino = root;
    for (size_t at = 0, end = 0; ino && at < path.size(); at = end + 1) {
        end = std::min(path.find('/', at), path.size());
        *name = path.substr(at, end - at);
        if (!name->empty()) ino = files.resolve(*ino, *name);
    }
    return ino;
}

// People give the path that the file has on their host.
std::string without_mount_point(FileReads& files, InodeId root, const std::string& path) {
    constexpr int kDepthMax = 8;  // of a mount point
    std::string name;
    size_t at = 0;
    for (int depth = 0; depth < kDepthMax; ++depth) {
        at = path.find('/', at + 1);
        if (at == std::string::npos) break;
        if (follow_path(files, root, path.substr(at), &name).value_or(root) != root)
            return fmt::format(". Is it {}?", path.substr(at));
    }
    return "";
}

}  // namespace

std::string Paths::of(InodeId ino) {
    if (ino == root_) return "/";
    if (const auto known = paths_.find(ino); known != paths_.end()) return known->second;
    if (!ino || ino == kRootInode || rows_left_ == 0) return "";
    --rows_left_;
    const std::optional<Place> place = files_.place_of(ino);
    const std::string above = place ? of(place->parent) : "";
    if (above.empty()) return paths_[ino];
    return paths_[ino] = (place->parent == root_ ? "" : above) + "/" + place->name;
}

std::string Paths::called(InodeId ino) {
    if (!ino) return "a clone or a snapshot";
    const std::string path = of(ino);
    return path.empty() ? "inode " + ino.to_string() : path;
}

Result<InodeId> inode_of(FileReads& files, const ApiRequest& request) {
    LFS_ASSIGN(const uint64_t number, request.number("inode", 0, 1, INT64_MAX));
    if (number != 0 && files.inode(InodeId{number})) return InodeId{number};
    if (number != 0) return Status(Errc::noent, fmt::format("there is no inode {}", number));
    const std::string path = request.arguments["path"].text();
    if (path.empty() || path.size() > kMaxPathBytes)
        return Status(Errc::inval, "give a path of up to 4096 bytes, or an inode");
    std::string missing;
    if (const auto ino = follow_path(files, request.root, path, &missing)) return *ino;
    return Status(Errc::noent,
                  fmt::format("no '{}' in the path {}, which begins at the root of the {}{}",
                              missing,
                              path,
                              request.root == kRootInode ? "file system" : "export",
                              without_mount_point(files, request.root, path)));
}

}  // namespace lumeofs::metad
