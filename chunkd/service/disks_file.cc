// SPDX-License-Identifier: Apache-2.0
#include "chunkd/service/disks_file.h"

#include <fmt/format.h>

#include <algorithm>
#include <sstream>

#include "common/base/log.h"
#include "common/base/words.h"

namespace lumeofs::chunkd {
namespace {

constexpr uint64_t kDisksFileMax = 1 << 20;
constexpr size_t kDiskPathMax = 1024;
constexpr std::pair<std::string_view, std::set<std::string> DisksFile::*> kDiskLists[] = {
    {"added", &DisksFile::added},
    {"removed", &DisksFile::removed},
    {"draining", &DisksFile::draining},
    {"removing", &DisksFile::removing},
};

Status read_disks_line(const std::string& line, DisksFile* file) {
    const size_t space = std::min(line.find(' '), line.size());
    const std::string word = line.substr(0, space);
    const std::string value = line.substr(std::min(space + 1, line.size()));
    if (line == "balancing") {
        file->balancing = true;
        return ok_status();
    }
    if (word == "node" && value == file->node.to_string()) return ok_status();
    if (word == "node") {
        return Status(Errc::config,
                      fmt::format("the file belongs to node {}, not {}. Delete it if that server "
                                  "no longer exists",
                                  value,
                                  file->node.value));
    }
    for (const auto& [name, list] : kDiskLists) {
        if (word != name) continue;
        LFS_ASSIGN(std::string dir, normal_disk_path(value));
        (file->*list).insert(std::move(dir));
        return ok_status();
    }
    return Status(Errc::config, "expected node, added, removed, draining, removing or balancing");
}

// Unknown annotations are left to later releases.
void read_annotation(const std::string& line, DisksFile* file) {
    const size_t space = line.find(' ');
    if (space == line.npos) return;
    const std::string word = line.substr(0, space), value = line.substr(space + 1);
    if (word == "revision") file->revision = parse_number(value).value_or(0);
    if (word == "removed") file->removed_uuids.insert(value);
    if (word == "copy-in") file->copy_in = value;
    if (const size_t end = value.find(' '); word == "class" && end != value.npos) {
        if (const Result<StorageClass> assigned = parse_storage_class(value.substr(0, end)))
            file->set_class(value.substr(end + 1), *assigned);
    }
}

std::string disks_text(const DisksFile& file) {
    std::string text = fmt::format("# Changes to data_dir, written by `lumeofs disk`.\nnode {}\n",
                                   file.node.value);
    for (const auto& [name, list] : kDiskLists) {
        for (const std::string& dir : file.*list) text += fmt::format("{} {}\n", name, dir);
    }
    if (file.balancing) text += "balancing\n";
    for (const std::string& uuid : file.removed_uuids) text += fmt::format("#: removed {}\n", uuid);
    for (const auto& [dir, assigned] : file.classes)
        text += fmt::format("#: class {} {}\n", assigned.text(), dir);
    return text + fmt::format("#: revision {}\n", file.revision);
}

// The copy on a removed disk is outdated, but leads to the disks that were added before it left.
DisksFile newest_disks_copy(FileSystem& fs,
                            std::vector<std::string> dirs,
                            NodeId node,
                            bool follows_added) {
    DisksFile newest;
    const size_t configured = dirs.size();
    std::set<std::string> moved;
    for (size_t i = 0; i < dirs.size(); ++i) {
        const Result<std::string> dir = normal_disk_path(dirs[i]);
        const Result<DisksFile> copy = DisksFile::read(fs, DisksFile::copy_path(dirs[i]), node);
        if (!dir || !copy || copy->copy_in.empty()) continue;
        if (i < configured && copy->copy_in != *dir) moved.insert(copy->copy_in);
        if (copy->revision > newest.revision) newest = *copy;
        for (const std::string& other : copy->added) {
            if (follows_added && std::ranges::count(dirs, other) == 0) dirs.push_back(other);
        }
    }
    // The disk is configured under another path now.
    for (const std::string& dir : moved) newest.added.erase(dir);
    return newest;
}

}  // namespace

Result<std::string> normal_disk_path(std::string_view path) {
    const auto refuse = [](std::string_view why) {
        return Status(Errc::inval, fmt::format("the path of a disk must {}", why));
    };
    if (!path.starts_with('/')) return refuse("be absolute, such as /disk1");
    if (path.size() > kDiskPathMax) return refuse("have at most 1024 bytes");
    if (std::ranges::any_of(path, [](unsigned char byte) { return byte < ' ' || byte == 0x7f; }))
        return refuse("not contain control characters");
    std::string normal;
    std::istringstream names{std::string(path)};
    for (std::string name; std::getline(names, name, '/');) {
        if (name == "..") return refuse("not contain \"..\"");
        if (!name.empty() && name != ".") normal += "/" + name;
    }
    if (normal.empty()) return refuse("not be /");
    return normal;
}

std::string DisksFile::beside(const std::string& config_file) {
    constexpr std::string_view kSuffix = ".json";
    const size_t cut = config_file.ends_with(kSuffix) ? kSuffix.size() : 0;
    return config_file.substr(0, config_file.size() - cut) + ".disks";
}

Result<DisksFile> DisksFile::read(FileSystem& fs, const std::string& path, NodeId node) {
    DisksFile file{path, node};
    if (path.empty()) return file;
    const Result<Bytes> bytes = read_file(fs, path, kDisksFileMax);
    if (bytes.code() == Errc::noent) return file;
    if (!bytes) return Status(Errc::config, bytes.status().text());
    file.was_read = true;
    constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF";
    std::string_view text = as_text(*bytes);
    if (text.starts_with(kByteOrderMark)) text.remove_prefix(kByteOrderMark.size());
    std::istringstream lines{std::string(text)};
    size_t number = 0;
    for (std::string line; std::getline(lines, line);) {
        ++number;
        if (line.ends_with('\r')) line.pop_back();
        if (line.starts_with("#: ")) read_annotation(line.substr(3), &file);
        if (line.empty() || line.starts_with('#')) continue;
        if (const Status status = read_disks_line(line, &file); !status.is_ok())
            return Status(Errc::config, fmt::format("{}:{}: {}", path, number, status.text()));
    }
    return file;
}

std::string DisksFile::copy_text(const std::string& dir) const {
    return disks_text(*this) + fmt::format("#: copy-in {}\n", dir);
}

void DisksFile::recover(FileSystem& fs, std::vector<std::string>* data_dirs) {
    if (path.empty()) return;
    DisksFile copy = newest_disks_copy(fs, *data_dirs, node, !was_read);
    if (was_read && revision == 0) revision = copy.revision + 1;
    if (copy.revision <= revision) return;
    const bool was_lost = !was_read;
    copy.path = path;
    *this = std::move(copy);
    const std::vector<std::string> configured = *data_dirs;
    std::string remark;
    apply(data_dirs, &remark);
    if (was_lost && *data_dirs == configured) {  // a return to data_dir alone
        added.clear();
        removed.clear();
        ++revision;
        return;
    }
    LFS_LOG(warn,
            "{} is {}; restoring it from the copy in {}",
            path,
            was_lost ? "missing" : "outdated",
            copy_in);
    if (const Status written = write(fs); !written.is_ok()) LFS_LOG(warn, "{}", written.text());
}

Status DisksFile::write(FileSystem& fs) const {
    const std::string text = disks_text(*this);
    Status status =
        path.empty() ? Status(Errc::noent, "no file") : replace_file(fs, path, as_view(text));
    if (status.is_ok()) return status;
    return Status(Errc::config,
                  fmt::format("cannot save the list of disks: {}. Set \"disks_file\" to a durable "
                              "file that the chunk server can write",
                              status.text()));
}

void DisksFile::apply(std::vector<std::string>* data_dirs, std::string* remark) const {
    std::set<std::string> unlisted = added;
    std::erase_if(*data_dirs, [&](const std::string& configured) {
        const Result<std::string> dir = normal_disk_path(configured);
        if (!dir) return false;
        unlisted.erase(*dir);
        if (!removed.contains(*dir)) return false;
        *remark += fmt::format("{}data_dir names {}, which is not used: {} lists it as removed",
                               remark->empty() ? "" : "; ",
                               *dir,
                               path);
        return true;
    });
    data_dirs->insert(data_dirs->end(), unlisted.begin(), unlisted.end());
}

StorageClass DisksFile::class_of(const std::string& dir) const {
    const auto found = classes.find(dir);
    return found == classes.end() ? StorageClass() : found->second;
}

void DisksFile::set_class(const std::string& dir, StorageClass assigned) {
    classes.erase(dir);
    if (assigned) classes[dir] = assigned;
}

void DisksFile::note_added(const std::string& dir) {
    removed.erase(dir);
    added.insert(dir);
}

void DisksFile::note_removed(const std::string& dir) {
    for (const auto& [name, list] : kDiskLists) (this->*list).erase(dir);
    removed.insert(dir);
}

}  // namespace lumeofs::chunkd
