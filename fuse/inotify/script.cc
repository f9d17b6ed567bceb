// SPDX-License-Identifier: Apache-2.0
#include "fuse/inotify/script.h"

#include <linux/fuse.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "fuse/kernel/open_reply.h"
#include "fuse/serving/replay_barrier.h"

namespace lumeofs::fusefs {
namespace {

constexpr Nanos kPatienceUnderLock = 50 * kMillisecond;
constexpr Nanos kPatienceForSize = kSecond;

template <typename T>
View as_reply(const T& body) {
    return {reinterpret_cast<const uint8_t*>(&body), sizeof body};
}

std::string name_in(View arguments, size_t offset) {
    if (offset >= arguments.size()) return "";
    const auto* text = reinterpret_cast<const char*>(&arguments[offset]);
    return {text, strnlen(text, arguments.size() - offset)};
}

client::Attr blank_attr(InodeId node, uint32_t type) {
    client::Attr attr;
    attr.ino = node;
    attr.mode = type | S_IRWXU;
    attr.nlink = 1;
    return attr;
}

fuse_entry_out untimed_entry(client::Attr attr) {
    attr.attr_time = attr.name_time = 0;
    return to_entry_out(to_entry(attr));
}

}  // namespace

void ScriptHost::turn_to(InodeId next) {
    if (std::exchange(subject, next) == next) return;
    for (InodeId& phantom : file_phantoms) phantom = known.unused_number();
}

Script::Script(ScriptHost& host,
               uint32_t change,
               std::vector<ScriptedName> names,
               InodeId directory)
    : host_(host), change_(change), names_(std::move(names)), directory_(directory) {
    for (size_t index = 0; index < names_.size(); ++index) {
        const bool is_regular =
            change != FUSE_MKDIR && change != FUSE_OPEN && !S_ISDIR(names_[index].type);
        names_[index].phantom =
            is_regular ? host_.file_phantoms.at(index) : host_.known.unused_number();
    }
}

// inotify reports the close of a FIFO like any other, but fanotify opens none for a listener (V8).
client::Attr Script::phantom_attr(const ScriptedName& name) const {
    if (S_ISDIR(name.type)) return blank_attr(name.phantom, S_IFDIR);
    return blank_attr(name.phantom, change_ == FUSE_OPEN ? S_IFIFO : S_IFREG);
}

// The kernel opens a FIFO without a request.
void Script::call_returned(int error) { has_succeeded_ |= change_ == FUSE_OPEN && error == 0; }

InodeId Script::node_of(uint64_t number) const {
    return number == kFuseRoot ? host_.root : InodeId{number};
}

ScriptedName* Script::name_at(const Place& place) {
    const auto found = std::ranges::find(names_, place, &ScriptedName::place);
    return found == names_.end() ? nullptr : &*found;
}

const ScriptedName* Script::name_of(InodeId node) const {
    const auto found = std::ranges::find_if(names_, [node](const ScriptedName& name) {
        return name.node == node || name.phantom == node;
    });
    return found == names_.end() ? nullptr : &*found;
}

void Script::answer(View request) {
    const auto& header = *reinterpret_cast<const fuse_in_header*>(request.data());
    const View arguments = request.subspan(sizeof header);
    const uint64_t unique = header.unique;
    const InodeId node = node_of(header.nodeid);
    const auto place_after = [&](size_t offset) { return Place{node, name_in(arguments, offset)}; };
    if (header.opcode == FUSE_LOOKUP) return look_up(unique, place_after(0));
    if (header.opcode == FUSE_GETATTR) return get_attributes(unique, node);
    // Root passes without an ACL, and the kernel does not remember this error.
    if (header.opcode == FUSE_GETXATTR) return void(host_.reply(unique, EACCES, {}));
    if (header.opcode != change_) return void(host_.reply(unique, EPERM, {}));
    switch (header.opcode) {
        case FUSE_MKNOD: return change_names(unique, {place_after(sizeof(fuse_mknod_in))});
        case FUSE_MKDIR: return change_names(unique, {place_after(sizeof(fuse_mkdir_in))});
        case FUSE_UNLINK:
        case FUSE_RMDIR: return change_names(unique, {place_after(0)});
        case FUSE_RENAME: {
            const Place from = place_after(sizeof(fuse_rename_in));
            const Place to{node_of(get_le<uint64_t>(arguments.data())),
                           name_in(arguments, sizeof(fuse_rename_in) + from.name.size() + 1)};
            return change_names(unique, {from, to});
        }
        case FUSE_SETATTR: return set_attributes(unique, node);
        default: return touch(unique, node);
    }
}

// --- lookups and attributes

bool Script::has_returned(const ScriptedName& name) const {
    const auto watched = host_.has_returned.find(name.node);
    return name.is_gone && watched != host_.has_returned.end() && watched->second;
}

// The kernel would drop that directory's name, and detach the mounts below it (V3).
InodeId Script::displaced_by(const ScriptedName& name) const {
    if (has_returned(name) || host_.known.generations().is_retired(name.node)) return name.node;
    const KnownNodes& known = host_.known;
    const InodeId there = known.at(name.place);
    if (there && there != name.node) return there;
    if (const auto stood_in = known.stood_in_at(name.place); !stood_in.empty()) return stood_in[0];
    const bool is_elsewhere =
        name.node && S_ISDIR(name.type) && !name.is_gone && !there && known.last_seen(name.node);
    return is_elsewhere ? name.node : InodeId{};
}

// For a directory, or a node that is gone.
client::Attr Script::attr_from_memory(InodeId node, uint32_t type) {
    const auto seen = node == host_.root ? host_.root_attr : host_.known.last_seen(node);
    if (seen) return *seen;
    if (!KnownNodes::is_stand_in(node)) host_.void_attributes(node);
    return blank_attr(node, type);
}

// If the cluster is slow, the kernel keeps the attributes that it has (V4, V7).
void Script::with_attr_of_file(const ScriptedName& name, const client::Done<client::Attr>& done) {
    const auto answered = [=, this](const Result<client::Attr>& attr) {
        if (attr || attr.code() == Errc::noent || attr.code() == Errc::stale) return done(attr);
        done(attr_from_memory(name.node, name.type));
    };
    host_.getattr(name.node, kPatienceUnderLock, lifetime_.guard(answered));
}

void Script::look_up(uint64_t unique, const Place& place) {
    ScriptedName* name = name_at(place);
    const InodeId displaced = name ? displaced_by(*name) : InodeId{};
    if (displaced) conflict_ = {static_cast<size_t>(name - names_.data()), displaced};
    if (!name || displaced)
        return void(host_.reply(unique, ReplayBarrier::refusal_of(FUSE_LOOKUP), {}));
    name->was_looked_up = true;
    if (name->type == 0) return void(host_.reply(unique, ENOENT, {}));
    if (!name->node) return send_entry(unique, phantom_attr(*name));
    if (S_ISDIR(name->type) || name->is_gone)
        return send_entry(unique, attr_from_memory(name->node, name->type));
    with_attr_of_file(*name, [=, this](const Result<client::Attr>& attr) {
        if (!attr) name->node = {};
        send_entry(unique, attr ? *attr : phantom_attr(*name));
    });
}

void Script::send_entry(uint64_t unique, const client::Attr& attr) {
    fuse_entry_out entry = untimed_entry(attr);
    entry.generation = host_.known.generation(attr.ino);
    const bool is_counted = host_.known.last_seen(attr.ino).has_value();
    if (host_.reply(unique, 0, as_reply(entry)) && is_counted) host_.count_lookup(attr);
}

void Script::send_attr(uint64_t unique, const Result<client::Attr>& attr) {
    if (!attr) return void(host_.reply(unique, EPERM, {}));
    fuse_attr_out out = {};
    out.attr = untimed_entry(*attr).attr;
    host_.reply(unique, 0, as_reply(out));
}

// The kernel gives up a node whose type changes, so an unknown one gets no answer.
void Script::get_attributes(uint64_t unique, InodeId node) {
    const auto send = std::bind_front(&Script::send_attr, this, unique);
    const ScriptedName* name = name_of(node);
    if (name && node == name->phantom) return send(phantom_attr(*name));
    if (name && !S_ISDIR(name->type)) return with_attr_of_file(*name, send);
    const auto is_parent = [node](const ScriptedName& one) { return one.place.parent == node; };
    if (!name && node != directory_ && node != host_.root &&
        std::ranges::none_of(names_, is_parent))
        return send(Status(Errc::perm));
    send(attr_from_memory(node, S_IFDIR));
}

// The kernel takes this size whatever it has heard since, and drops the pages beyond it (V4).
void Script::set_attributes(uint64_t unique, InodeId node) {
    const auto send = [=, this](const Result<client::Attr>& attr) {
        has_succeeded_ = attr.is_ok();
        has_timed_out_ = attr.code() == Errc::timedout;
        send_attr(unique, attr);
    };
    const ScriptedName* name = name_of(node);
    if (!name) return send(Status(Errc::perm));
    if (node == name->phantom) return send(phantom_attr(*name));
    resized_ = node;
    host_.getattr(node, kPatienceForSize, lifetime_.guard(send));
}

// --- the change

// The request names no node. It is about ours only if the kernel has asked for each name (V2).
void Script::change_names(uint64_t unique, const std::vector<Place>& places) {
    const bool is_ours = std::ranges::equal(places, names_, {}, {}, &ScriptedName::place) &&
                         std::ranges::all_of(names_, &ScriptedName::was_looked_up);
    for (size_t index = 0; index < names_.size(); ++index) {
        if (has_returned(names_[index])) conflict_ = {index, names_[index].node};
    }
    if (!is_ours || conflict_) return void(host_.reply(unique, EPERM, {}));
    has_succeeded_ = true;
    if (change_ == FUSE_MKNOD || change_ == FUSE_MKDIR) {
        const uint32_t type = change_ == FUSE_MKDIR ? S_IFDIR : S_IFREG;
        return send_entry(unique, blank_attr(names_[0].phantom, type));
    }
    note_change();
    host_.reply(unique, 0, {});
}

void Script::note_change() {
    KnownNodes& known = host_.known;
    for (const ScriptedName& name : names_) {
        if (!name.node || !name.is_gone || !S_ISDIR(name.type)) continue;
        known.generations().retire(name.node);
        known.has_no_name(name.node);
    }
    const ScriptedName& moved = names_[0];
    if (change_ == FUSE_RENAME && moved.node && S_ISDIR(moved.type))
        known.renamed(moved.place, names_[1].place, false);
}

// Handle 0 is nobody's, so the RELEASE that follows without a caller does nothing in any release.
// With these flags the kernel keeps its pages, and writes none back.
void Script::touch(uint64_t unique, InodeId node) {
    if (!name_of(node) && node != directory_) return void(host_.reply(unique, EPERM, {}));
    has_succeeded_ = true;
    fuse_open_out opened = {};
    opened.open_flags = FOPEN_DIRECT_IO | FOPEN_KEEP_CACHE | FOPEN_NOFLUSH;
    host_.reply(unique, 0, change_ == FUSE_OPEN ? as_reply(opened) : View());
}

}  // namespace lumeofs::fusefs
