// SPDX-License-Identifier: Apache-2.0
#include "metad/tool/trees.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <cstring>
#include <deque>
#include <sstream>

#include "common/base/words.h"
#include "common/env/posix_file_system.h"

namespace lumeofs::metad::tool {
namespace {

using Attr = wire::AttrT;

template <typename Op>
Result<wire::MetaReplyT> ask(StateMachine& state, Op op) {
    wire::QueryT query;
    query.op.Set(std::move(op));
    wire::MetaReplyT reply = state.query(query);
    if (reply.errc != 0) return Status(Errc{reply.errc}, errc_text(Errc{reply.errc}));
    return reply;
}

// Users choose names, and administrators read them.
std::string shown(std::string path) {
    std::ranges::replace_if(
        path, [](unsigned char c) { return c < ' ' || c == 0x7f; }, '?');
    return path.empty() ? "/" : path;
}

// Its path without needless slashes: "" for the root.
Result<std::pair<Attr, std::string>> find_top(StateMachine& state, const std::string& path) {
    std::optional<InodeId> ino = kRootInode;
    std::string plain;
    std::istringstream names(path);
    for (std::string name; ino && std::getline(names, name, '/');) {
        if (name.empty() || name == ".") continue;
        ino = name == ".." ? std::nullopt : state.resolve(*ino, name);
        plain += "/" + name;
    }
    const std::optional<Attr> attr = ino ? state.inode(*ino) : std::nullopt;
    if (!attr) return Status(Errc::noent, "this state has no " + path);
    return std::pair(*attr, plain);
}

std::string last_name(const std::string& path) {
    return path.empty() ? "root" : path.substr(path.rfind('/') + 1);
}

struct OpenDirectory {
    Attr attr;
    size_t path_length = 0;
    std::deque<std::pair<std::string, Attr>> entries = {};
    uint64_t cookie = 0;
    bool at_end = false;
};

Status read_more(StateMachine& state, OpenDirectory& dir, const std::string& path) {
    wire::ReadDirT next;
    next.ino = dir.attr.ino;
    next.cookie = dir.cookie;
    next.max_bytes = 64 * 1024;
    next.plus = true;
    LFS_ASSIGN(const wire::MetaReplyT page, ask(state, next));
    for (const auto& entry : page.entries) {
        const std::string& name = entry->name;
        if (!entry->attr || name.empty() || name == "." || name == ".." ||
            name.find_first_of(std::string("/\0", 2)) != std::string::npos) {
            return Status(Errc::corrupt, shown(path) + " has an invalid entry");
        }
        dir.entries.emplace_back(name, *entry->attr);
        dir.cookie = entry->cookie;
    }
    dir.at_end = page.at_end;
    return {};
}

using Visit = std::function<Status(const Attr&, const std::string& path)>;

// Depth first and without recursion, as a tree may be of any depth. `leave` ends each directory.
Status walk_tree(StateMachine& state,
                 const Attr& top,
                 std::string path,
                 const Visit& visit,
                 const Visit& leave) {
    std::vector<OpenDirectory> open;
    std::set<uint64_t> ancestors;
    const auto enter = [&](const Attr& attr) {
        if (S_ISDIR(attr.mode) && !ancestors.insert(attr.ino).second)
            return Status(Errc::corrupt, shown(path) + " contains itself");
        if (S_ISDIR(attr.mode)) open.push_back({attr, path.size()});
        return visit(attr, path);
    };
    LFS_TRY(enter(top));
    while (!open.empty()) {
        OpenDirectory& dir = open.back();
        path.resize(dir.path_length);
        if (!dir.entries.empty()) {
            const auto [name, attr] = std::move(dir.entries.front());
            dir.entries.pop_front();
            path += "/" + name;
            LFS_TRY(enter(attr));
        } else if (!dir.at_end) {
            LFS_TRY(read_more(state, dir, path));
        } else {
            if (leave) LFS_TRY(leave(dir.attr, path));
            ancestors.erase(dir.attr.ino);
            open.pop_back();
        }
    }
    return {};
}

Status dump(const Attr& attr, const std::string& path) {
    fmt::print("{} {:06o} {} {} {} {} {}\n",
               attr.ino,
               attr.mode,
               attr.uid,
               attr.gid,
               attr.size,
               date_text(FileTime(attr.mtime).ns()),
               shown(path));
    return {};
}

Status checked(int result, const std::string& path) {
    if (result == 0) return {};
    return Status(Errc::io,
                  fmt::format("cannot extract {}: {}", shown(path), std::strerror(errno)));
}

// A directory is its maker's alone until all that is in it is done.
// The working directory follows the walk, so that no path is too long for the kernel.
struct Extraction {
    StateMachine& state;
    Remains& remains;
    const int target;       // the target directory
    const std::string top;  // path in the image
    PosixFileSystem fs = {};
    std::map<uint64_t, std::string> linked = {};
    uint64_t files = 0, newer = 0, gone = 0, unavailable = 0;

    Result<bool> fill(const Attr& attr, File& out) {
        bool is_newer = false;
        wire::GetLayoutT next;
        next.ino = attr.ino;
        next.count = UINT32_MAX;
        do {
            const Result<wire::MetaReplyT> layout = ask(state, next);
            if (!layout) return Status(Errc::nodata, "it was being written");
            if (!layout->data.empty()) LFS_TRY(out.write_at(0, layout->data));
            for (const auto& grant : layout->grants) {
                const uint64_t base = grant->index * kChunkSize;
                if (attr.is_inline || base >= attr.size) continue;
                const auto sink = [&](uint64_t offset, std::string_view bytes) {
                    const bool is_hole = bytes.find_first_not_of('\0') == std::string_view::npos;
                    return is_hole ? Status() : out.write_at(base + offset, as_view(bytes));
                };
                const uint64_t length = std::min({grant->valid_to, kChunkSize, attr.size - base});
                LFS_ASSIGN(const bool changed, remains.read(ChunkId{grant->chunk}, length, sink));
                is_newer |= changed;
            }
            next.first = layout->next_index;
        } while (next.first != 0);
        LFS_TRY(out.truncate(attr.size));
        return is_newer;
    }

    Status make_file(const Attr& attr, const std::string& path, const std::string& to) {
        LFS_TRY(checked(mknod(to.c_str(), S_IFREG | 0600, 0), path));
        LFS_ASSIGN(const auto out, fs.open(to, {}));
        const Result<bool> is_newer = fill(attr, *out);
        if (!is_newer) LFS_TRY(fs.remove(to));
        if (is_newer && *is_newer) ++newer, fmt::print("written since: {}\n", shown(path));
        return is_newer.status();
    }

    // Owners and attributes as far as this user may set them.
    Status set_attributes(const Attr& attr, const std::string& path) {
        const std::string to = last_name(path);
        const bool is_owned = lchown(to.c_str(), attr.uid, attr.gid) == 0;
        wire::ListXattrT list;
        list.ino = attr.ino;
        LFS_ASSIGN(const wire::MetaReplyT listed, ask(state, list));
        std::istringstream names{std::string(as_text(listed.data))};
        wire::GetXattrT get;
        get.ino = attr.ino;
        while (std::getline(names, get.name, '\0')) {
            const auto value = ask(state, get);
            if (!value ||
                lsetxattr(to.c_str(), get.name.c_str(), value->data.data(), value->data.size(), 0))
                fmt::print("without its attribute {}: {}\n", shown(get.name), shown(path));
        }
        if (!S_ISLNK(attr.mode))
            LFS_TRY(checked(chmod(to.c_str(), attr.mode & (is_owned ? 07777 : 01777)), path));
        const FileTime read(attr.atime), written(attr.mtime);
        const timespec times[] = {{read.seconds(), read.nanoseconds()},
                                  {written.seconds(), written.nanoseconds()}};
        return checked(utimensat(AT_FDCWD, to.c_str(), times, AT_SYMLINK_NOFOLLOW), path);
    }

    int link_to(const std::string& first, const std::string& to) const {
        std::istringstream names(last_name(top) + first.substr(top.size()));
        std::string name;
        int dir = dup(target);
        while (std::getline(names, name, '/') && !names.eof() && dir >= 0)
            close(std::exchange(dir, openat(dir, name.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC)));
        if (dir < 0) return -1;
        const int result = linkat(dir, name.c_str(), AT_FDCWD, to.c_str(), 0);
        close(dir);
        return result;
    }

    Status leave(const Attr& attr, const std::string& path) {
        LFS_TRY(checked(path == top ? fchdir(target) : chdir(".."), path));
        return set_attributes(attr, path);
    }

    Status make(const Attr& attr, const std::string& path) {
        const std::string to = last_name(path);
        if (const auto first = linked.find(attr.ino); first != linked.end())
            return checked(link_to(first->second, to), path);
        if (S_ISDIR(attr.mode)) {
            LFS_TRY(checked(mkdir(to.c_str(), 0700), path));
            return checked(chdir(to.c_str()), path);
        }
        if (S_ISREG(attr.mode)) {
            const Status made = make_file(attr, path, to);
            if (made.code() == Errc::nodata) {
                ++gone;
                fmt::print("gone: {}: {}\n", shown(path), made.text());
                return {};
            }
            if (made.code() == Errc::unavailable) {
                ++unavailable;
                fmt::print("unavailable: {}: {}\n", shown(path), made.text());
                return {};
            }
            LFS_TRY(made);
        } else if (S_ISLNK(attr.mode)) {
            wire::ReadLinkT read;
            read.ino = attr.ino;
            LFS_ASSIGN(const wire::MetaReplyT link, ask(state, read));
            LFS_TRY(checked(symlink(std::string(as_text(link.data)).c_str(), to.c_str()), path));
        } else {
            LFS_TRY(checked(mknod(to.c_str(), (attr.mode & S_IFMT) | 0600, attr.rdev), path));
        }
        ++files;
        if (attr.nlink > 1) linked[attr.ino] = path;
        return set_attributes(attr, path);
    }
};

}  // namespace

Status dump_tree(Image& image, const std::string& path) {
    LFS_ASSIGN(const auto top, find_top(*image.state, path));
    return walk_tree(*image.state, top.first, top.second, dump, {});
}

Status extract_tree(Image& image,
                    Remains& remains,
                    const std::string& path,
                    const std::string& dir) {
    StateMachine& state = *image.state;
    LFS_ASSIGN(const auto top, find_top(state, path));
    const std::string& plain = top.second;
    LFS_TRY(PosixFileSystem().make_dirs(dir));
    const std::string to = dir + "/" + last_name(plain);
    const int home = open(".", O_PATH | O_CLOEXEC), base = open(dir.c_str(), O_PATH | O_CLOEXEC);
    Extraction work{state, remains, base, plain};
    Status status = checked(base < 0 ? -1 : fchdir(base), plain);
    if (status.is_ok()) {
        status = walk_tree(state,
                           top.first,
                           plain,
                           std::bind_front(&Extraction::make, &work),
                           std::bind_front(&Extraction::leave, &work));
    }
    ignore(checked(fchdir(home), plain), "only a relative $TMPDIR needs it");
    close(home);
    close(base);
    if (!status.is_ok()) return status.with_context(shown(dir));
    fmt::print("{}: {} as of {}; {} written since, {} gone\n",
               shown(to),
               count_text(work.files, "file"),
               date_text(image.as_of),
               work.newer,
               work.gone);
    if (work.unavailable > 0) {
        return Status(Errc::unavailable,
                      count_text(work.unavailable, "file") +
                          " could not be read: start all chunkds and extract again");
    }
    if (work.gone == 0) return {};
    return Status(Errc::nodata, count_text(work.gone, "file") + " could not be recovered");
}

}  // namespace lumeofs::metad::tool
