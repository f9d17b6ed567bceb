// SPDX-License-Identifier: Apache-2.0
#include "chunkd/service/disks_file.h"

#include <fmt/format.h>

#include <algorithm>
#include <sstream>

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
    constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF";
    std::string_view text = as_text(*bytes);
    if (text.starts_with(kByteOrderMark)) text.remove_prefix(kByteOrderMark.size());
    std::istringstream lines{std::string(text)};
    size_t number = 0;
    for (std::string line; std::getline(lines, line);) {
        ++number;
        if (line.ends_with('\r')) line.pop_back();
        if (line.empty() || line.starts_with('#')) continue;
        if (const Status status = read_disks_line(line, &file); !status.is_ok())
            return Status(Errc::config, fmt::format("{}:{}: {}", path, number, status.text()));
    }
    return file;
}

Status DisksFile::write(FileSystem& fs) const {
    std::string text =
        fmt::format("# Changes to data_dir, written by `lumeofs disk`.\nnode {}\n", node.value);
    for (const auto& [name, list] : kDiskLists) {
        for (const std::string& dir : this->*list) text += fmt::format("{} {}\n", name, dir);
    }
    if (balancing) text += "balancing\n";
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

void DisksFile::note_added(const std::string& dir) {
    removed.erase(dir);
    added.insert(dir);
}

void DisksFile::note_removed(const std::string& dir) {
    for (const auto& [name, list] : kDiskLists) (this->*list).erase(dir);
    removed.insert(dir);
}

}  // namespace lumeofs::chunkd
