// SPDX-License-Identifier: Apache-2.0
#include "metad/tool/trees.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <cstring>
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

Status each_entry(StateMachine& state,
                  const Attr& dir,
                  const std::string& path,
                  const std::function<Status(const Attr&, const std::string& name)>& visit) {
    if (path.size() > kMaxPathBytes) return Status(Errc::nametoolong, "too deep: " + shown(path));
    wire::ReadDirT next;
    next.ino = dir.ino;
    next.max_bytes = 64 * 1024;
    next.plus = true;
    for (bool at_end = false; !at_end;) {
        LFS_ASSIGN(const wire::MetaReplyT page, ask(state, next));
        for (const auto& entry : page.entries) {
            const std::string& name = entry->name;
            if (!entry->attr || name.empty() || name == "." || name == ".." ||
                name.find_first_of(std::string("/\0", 2)) != std::string::npos) {
                return Status(Errc::corrupt, shown(path) + " has an invalid entry");
            }
            LFS_TRY(visit(*entry->attr, name));
            next.cookie = entry->cookie;
        }
        at_end = page.at_end;
    }
    return {};
}

Status dump(StateMachine& state, const Attr& attr, const std::string& path) {
    fmt::print("{} {:06o} {} {} {} {} {}\n",
               attr.ino,
               attr.mode,
               attr.uid,
               attr.gid,
               attr.size,
               date_text(FileTime(attr.mtime).ns()),
               shown(path));
    if (!S_ISDIR(attr.mode)) return {};
    return each_entry(state, attr, path, [&](const Attr& entry, const std::string& name) {
        return dump(state, entry, path + "/" + name);
    });
}

Status checked(int result, const std::string& path) {
    if (result == 0) return {};
    return Status(Errc::io, fmt::format("cannot create {}: {}", shown(path), std::strerror(errno)));
}

// A directory is its maker's alone until all that is in it is done.
struct Extraction {
    static constexpr int kDeepest = 500;  // the stack bears three times as many
    static constexpr size_t kLongestDirectory = kMaxPathBytes - 258;  // any name fits below

    StateMachine& state;
    Remains& remains;
    PosixFileSystem fs = {};
    std::map<uint64_t, std::string> linked = {};
    uint64_t files = 0, newer = 0, gone = 0;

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
        LFS_TRY(checked(mknod(to.c_str(), S_IFREG | 0600, 0), to));
        LFS_ASSIGN(const auto out, fs.open(to, {}));
        const Result<bool> is_newer = fill(attr, *out);
        if (!is_newer) LFS_TRY(fs.remove(to));
        if (is_newer && *is_newer) ++newer, fmt::print("written since: {}\n", shown(path));
        return is_newer.status();
    }

    // Owners and attributes as far as this user may set them.
    Status set_attributes(const Attr& attr, const std::string& to) {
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
                fmt::print("without its attribute {}: {}\n", shown(get.name), shown(to));
        }
        if (!S_ISLNK(attr.mode))
            LFS_TRY(checked(chmod(to.c_str(), attr.mode & (is_owned ? 07777 : 01777)), to));
        const FileTime read(attr.atime), written(attr.mtime);
        const timespec times[] = {{read.seconds(), read.nanoseconds()},
                                  {written.seconds(), written.nanoseconds()}};
        return checked(utimensat(AT_FDCWD, to.c_str(), times, AT_SYMLINK_NOFOLLOW), to);
    }

    Status make(const Attr& attr, const std::string& path, const std::string& to) {
        if (const auto first = linked.find(attr.ino); first != linked.end())
            return checked(link(first->second.c_str(), to.c_str()), to);
        if (S_ISDIR(attr.mode)) {
            if (std::ranges::count(to, '/') > kDeepest || to.size() > kLongestDirectory) {
                ++gone;
                fmt::print("skipped, nested too deeply: {}\n", shown(path));
                return {};
            }
            LFS_TRY(checked(mkdir(to.c_str(), 0700), to));
            LFS_TRY(each_entry(state, attr, path, [&](const Attr& entry, const std::string& name) {
                return make(entry, path + "/" + name, to + "/" + name);
            }));
        } else if (S_ISREG(attr.mode)) {
            const Status made = make_file(attr, path, to);
            if (made.code() == Errc::nodata) {
                ++gone;
                fmt::print("gone: {}: {}\n", shown(path), made.text());
                return {};
            }
            LFS_TRY(made);
        } else if (S_ISLNK(attr.mode)) {
            wire::ReadLinkT read;
            read.ino = attr.ino;
            LFS_ASSIGN(const wire::MetaReplyT target, ask(state, read));
            LFS_TRY(checked(symlink(std::string(as_text(target.data)).c_str(), to.c_str()), to));
        } else {
            LFS_TRY(checked(mknod(to.c_str(), (attr.mode & S_IFMT) | 0600, attr.rdev), to));
        }
        if (!S_ISDIR(attr.mode)) ++files;
        if (!S_ISDIR(attr.mode) && attr.nlink > 1) linked[attr.ino] = to;
        return set_attributes(attr, to);
    }
};

}  // namespace

Status dump_tree(Image& image, const std::string& path) {
    LFS_ASSIGN(const auto top, find_top(*image.state, path));
    return dump(*image.state, top.first, top.second);
}

Status extract_tree(Image& image,
                    Remains& remains,
                    const std::string& path,
                    const std::string& dir) {
    StateMachine& state = *image.state;
    LFS_ASSIGN(const auto top, find_top(state, path));
    const std::string& plain = top.second;
    Extraction work{state, remains};
    LFS_TRY(work.fs.make_dirs(dir));
    const std::string to = dir + (plain.empty() ? "/root" : plain.substr(plain.rfind('/')));
    LFS_TRY(work.make(top.first, plain, to));
    fmt::print("{}: {} as of {}; {} written since, {} gone\n",
               shown(to),
               count_text(work.files, "file"),
               date_text(image.as_of),
               work.newer,
               work.gone);
    if (work.gone == 0) return {};
    return Status(Errc::nodata, count_text(work.gone, "file") + " could not be recovered");
}

}  // namespace lumeofs::metad::tool
