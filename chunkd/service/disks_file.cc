// SPDX-License-Identifier: Apache-2.0
#include "chunkd/service/disks_file.h"

#include <fmt/format.h>

#include <algorithm>
#include <sstream>

#include "common/base/log.h"
#include "common/base/text.h"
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

// The first word in small letters, and the rest as it stands after one separator.
std::pair<std::string, std::string> split_word(std::string_view line) {
    line.remove_prefix(std::min(line.find_first_not_of(" \t"), line.size()));
    const size_t end = std::min(line.find_first_of(" \t"), line.size());
    std::string word(line.substr(0, end));
    for (char& letter : word) letter = letter >= 'A' && letter <= 'Z' ? letter | ' ' : letter;
    return {word, std::string(line.substr(std::min(end + 1, line.size())))};
}

// Without surrounding white space, quotes and a comment.
std::string bare_value(const std::string& written) {
    const std::string spaced = " " + std::string(trim(written));
    const size_t close =
        spaced[1] == '"' || spaced[1] == '\'' ? spaced.find(spaced[1], 2) : spaced.npos;
    const size_t from = close == spaced.npos ? 0 : close;
    const size_t comment = std::min(spaced.find(" #", from), spaced.find("\t#", from));
    const std::string_view value = trim(std::string_view(spaced).substr(0, comment));
    return std::string(value.size() == close ? value.substr(1, close - 2) : value);
}

// A name may contain " #", so a comment can follow a path only if that is in quotes.
Result<std::string> read_disk_path(const std::string& written) {
    const std::string_view path = trim(written);
    return normal_disk_path(path.starts_with('/') ? std::string(path) : bare_value(written));
}

// The slash keeps a space at the end of a name.
std::string written_disk_path(const std::string& dir) {
    return dir.ends_with(' ') ? dir + "/" : dir;
}

Status read_disks_line(const std::string& line, DisksFile* file) {
    const auto [word, written] = split_word(line);
    const std::string value = bare_value(written);
    if (word == "balancing" && value.empty()) {
        file->balancing = true;
        return ok_status();
    }
    if (word == "node") {
        const NodeId node = parse_node_name(value);
        if (node == file->node) return ok_status();
        if (!node) return Status(Errc::config, "expected a node ID, not '" + excerpt(value) + "'");
        return Status(Errc::config,
                      fmt::format("the file belongs to node {}, not {}. Delete it if that server "
                                  "no longer exists",
                                  node.value,
                                  file->node.value));
    }
    for (const auto& [name, list] : kDiskLists) {
        if (word != name) continue;
        LFS_ASSIGN(std::string dir, read_disk_path(written));
        (file->*list).insert(std::move(dir));
        return ok_status();
    }
    return Status(Errc::config,
                  fmt::format("expected node, added, removed, draining, removing or balancing, not "
                              "'{}'",
                              excerpt(trim(line))));
}

// Unknown annotations are left to later releases.
void read_annotation(std::string_view line, DisksFile* file) {
    const auto [word, written] = split_word(line);
    const std::string value = bare_value(written);
    if (value.empty()) return;
    if (word == "revision") file->revision = parse_number(value).value_or(0);
    if (word == "removed") file->removed_uuids.insert(value);
    if (word == "copy-in") file->copy_in = written;
    if (word != "class") return;
    const auto [name, path] = split_word(written);
    const Result<StorageClass> assigned = parse_storage_class(name);
    const Result<std::string> dir = read_disk_path(path);
    if (assigned && dir) file->set_class(*dir, *assigned);
}

std::string disks_text(const DisksFile& file) {
    std::string text = fmt::format("# Changes to data_dir, written by `lumeofs disk`.\nnode {}\n",
                                   file.node.value);
    for (const auto& [name, list] : kDiskLists) {
        for (const std::string& dir : file.*list)
            text += fmt::format("{} {}\n", name, written_disk_path(dir));
    }
    if (file.balancing) text += "balancing\n";
    for (const std::string& uuid : file.removed_uuids) text += fmt::format("#: removed {}\n", uuid);
    for (const auto& [dir, assigned] : file.classes)
        text += fmt::format("#: class {} {}\n", assigned.text(), written_disk_path(dir));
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
    if (text.starts_with("\xFF\xFE") || text.starts_with("\xFE\xFF"))
        return Status(Errc::config, path + " is in UTF-16: save it as UTF-8");
    for (size_t number = 1; !text.empty(); ++number) {
        const std::string line(text.substr(0, text.find_first_of("\r\n")));
        text.remove_prefix(line.size());
        text.remove_prefix(text.starts_with("\r\n") ? 2 : std::min<size_t>(text.size(), 1));
        const std::string_view content = trim(line);
        if (content.starts_with("#:"))
            read_annotation(std::string_view(line).substr(line.find(':') + 1), &file);
        if (content.empty() || content.starts_with('#')) continue;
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

Status DisksFile::check_added(const std::vector<std::string>& data_dirs) const {
    for (const std::string& dir : added) {
        const auto is_it = [&dir](const std::string& configured) {
            const Result<std::string> normal = normal_disk_path(configured);
            return normal && *normal == dir;
        };
        if (dir.find(" #") == dir.npos || dir.ends_with("/lumeofs") ||
            std::ranges::any_of(data_dirs, is_it))
            continue;
        return Status(Errc::config,
                      fmt::format("{}: is # part of the path '{}'? If so, list it in data_dir too. "
                                  "Otherwise put the comment on a line of its own",
                                  path,
                                  dir));
    }
    return ok_status();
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
