// SPDX-License-Identifier: Apache-2.0
#include "fuse/inotify/record_replay.h"

#include <dirent.h>

#include <algorithm>
#include <utility>

#include "fuse/serving/session.h"

namespace lumeofs::fusefs {
namespace {

using wire::ChangeKind;

// The calls are made as root, so anything but one component could leave the mount.
bool is_component(const std::string& name) {
    return !name.empty() && name != "." && name != ".." &&
           name.find_first_of(std::string_view("/\0", 2)) == std::string::npos;
}

uint32_t opcode_for(ChangeKind kind, bool is_directory) {
    switch (kind) {
        case ChangeKind::added: return is_directory ? FUSE_MKDIR : FUSE_MKNOD;
        case ChangeKind::removed: return is_directory ? FUSE_RMDIR : FUSE_UNLINK;
        case ChangeKind::renamed: return FUSE_RENAME;
        case ChangeKind::written: return FUSE_SETATTR;
        case ChangeKind::closed: return FUSE_OPEN;
        case ChangeKind::attributes:
        case ChangeKind::gap: break;
    }
    return FUSE_REMOVEXATTR;
}

ReplayThread::Job job_for(const Replayer& replayer,
                          ChangeKind kind,
                          bool is_directory,
                          uint32_t parent_generation,
                          const Script& script) {
    const ScriptedName& name = script.names().front();
    return [=,
            entry = replayer.entry_of(name),
            to = replayer.entry_of(script.names().back()),
            node = name.node.value,
            phantom = name.phantom.value](ReplayCalls& calls) {
        using Touch = ReplayCalls::Touch;
        switch (kind) {
            case ChangeKind::added: return calls.make(entry, is_directory);
            case ChangeKind::removed: return calls.remove(entry, is_directory);
            case ChangeKind::renamed: return calls.rename(entry, to);
            case ChangeKind::written: return calls.touch(Touch::modify, entry, node, phantom);
            case ChangeKind::closed:
                return node == 0 ? calls.touch(Touch::close, entry, node, phantom)
                                 : calls.close_attached(entry, parent_generation, node, phantom);
            case ChangeKind::attributes:
            case ChangeKind::gap: break;
        }
        return calls.touch(Touch::attributes, entry, node, phantom);
    };
}

}  // namespace

bool RecordReplay::has(uint64_t ino) const {
    const InodeId node{ino};
    return node &&
           (node == session_.vfs().root() || replayer_.holds(node) || session_.kernel_has(node));
}

// The kernel has it from a client that has crashed.
bool RecordReplay::is_unlisted_directory(uint64_t ino, uint8_t type) const {
    return type == DT_DIR && !session_.known_nodes().last_seen(InodeId{ino}) && has(ino);
}

bool RecordReplay::concerns_kernel(const wire::ChangeRecordT& record) const {
    const bool has_data = record.kind == ChangeKind::written || record.kind == ChangeKind::closed;
    if (record.kind > ChangeKind::MAX || record.type == DT_UNKNOWN) return false;
    if (has_data && record.type != DT_REG) return false;
    return has(record.parent) || has(record.old_parent) || has(record.replaced) ||
           (record.kind != ChangeKind::added && has(record.ino));
}

void RecordReplay::raise(const wire::ChangeRecordT& record, bool may_precede_crash, Task done) {
    kind_ = record.kind;
    is_directory_ = record.type == DT_DIR;
    checks_names_ = may_precede_crash || is_unlisted_directory(record.ino, record.type) ||
                    is_unlisted_directory(record.replaced, record.replaced_type);
    has_moved_directory_ = false;
    done_ = std::move(done);
    replayer_.begin_record(InodeId{record.ino});
    if (kind_ == ChangeKind::attributes && is_directory_ && has(record.ino)) {
        to_touch_ = {InodeId{record.ino}};
        return touch_directories();
    }
    choose_names(record);
    check_victim();
}

// --- the names

ScriptedName RecordReplay::name_with(uint64_t parent,
                                     const std::string& name,
                                     uint64_t ino,
                                     uint8_t type) {
    ScriptedName scripted;
    if (parent != 0 && is_component(name)) scripted.place = {InodeId{parent}, name};
    if (ino != 0) scripted.type = static_cast<uint32_t>(DTTOIF(type));
    // The kernel would fail all calls on a removed directory that got its new generation.
    const bool is_retired = session_.known_nodes().generations().is_retired(InodeId{ino});
    if (scripted.type != 0 && has(ino) && !is_retired && InodeId{ino} != session_.vfs().root())
        scripted.node = InodeId{ino};
    return scripted;
}

void RecordReplay::choose_names(const wire::ChangeRecordT& record) {
    if (kind_ == ChangeKind::renamed) {
        names_ = {name_with(record.old_parent, record.old_name, record.ino, record.type),
                  name_with(record.parent, record.name, record.replaced, record.replaced_type)};
    } else {
        const uint64_t ino = kind_ == ChangeKind::added ? 0 : record.ino;
        names_ = {name_with(record.parent, record.name, ino, record.type)};
    }
    // The kernel may have followed a directory already. Only a crash hides its place from us.
    ScriptedName& first = names_.front();
    const KnownNodes& known = session_.known_nodes();
    const bool moves = kind_ == ChangeKind::renamed && is_directory_;
    if (moves && known.last_seen(first.node) && known.place_of(first.node) != first.place)
        first.node = {};
    // V3 and V8 need the real parent, even if the kernel has to look it up.
    const bool needs_parent = first.node && (moves || kind_ == ChangeKind::closed);
    for (ScriptedName& name : names_) {
        if (!needs_parent && !has(name.place.parent.value)) name.place = {};
    }
    // The name has not vanished, so only the watches of the replaced file hear of the removal.
    if (kind_ == ChangeKind::removed && record.replaced != 0) first.place = {};
}

// The kernel ends the watches of a node that loses its last link. It may have another one, or
// have come back from the trash.
void RecordReplay::check_victim() {
    const bool has_victim = kind_ == ChangeKind::removed || kind_ == ChangeKind::renamed;
    const InodeId victim = has_victim ? names_.back().node : InodeId{};
    if (!victim) return check_name(0);
    const auto checked = [=, this](const Result<client::Attr>& attr) {
        ScriptedName& name = names_.back();
        name.is_gone =
            attr ? attr->nlink == 0 : attr.code() == Errc::noent || attr.code() == Errc::stale;
        if (!name.is_gone) name.node = {};
        replayer_.drop(victim, [this] { check_name(0); });
    };
    replayer_.watch_for_return(victim);
    session_.vfs().getattr({}, victim, 0, lifetime_.guard(checked));
}

void RecordReplay::check_name(size_t index) {
    if (index == names_.size()) return hold_parent(0);
    const Place place = names_[index].place;
    const bool moves_node = kind_ == ChangeKind::renamed && index == 0 && names_[0].node;
    if (!place.parent || !(moves_node || checks_names_)) return check_name(index + 1);
    const auto checked = [=, this](const Result<client::Attr>& attr) {
        // It is back. The rename would take a program's cached name along to the wrong place.
        if (moves_node && attr && attr->ino == names_[0].node) names_[0].node = {};
        // From now on V3 protects it. Its first lookup is still in the kernel's count.
        if (attr && attr->ino != names_[0].node &&
            is_unlisted_directory(attr->ino.value, static_cast<uint8_t>(IFTODT(attr->mode))))
            session_.named(*attr, place);
        check_name(index + 1);
    };
    session_.vfs().lookup({}, place.parent, place.name, lifetime_.guard(checked));
}

void RecordReplay::hold_parent(size_t index) {
    if (index == names_.size()) return call();
    if (!names_[index].place.parent) return hold_parent(index + 1);
    replayer_.hold(names_[index].place.parent, [=, this](bool is_held) {
        if (!is_held) hide(index, {});
        hold_parent(index + 1);
    });
}

// The call is made without that name. A directory that exists stays where the kernel has it.
void RecordReplay::hide(size_t index, InodeId to_touch) {
    ++weakened_;
    if (to_touch) to_touch_.push_back(to_touch);
    names_[index].place = {};
    if (is_directory_ && !names_[0].is_gone) names_[0].node = {};
}

// --- the call

void RecordReplay::call() {
    const auto is_seen = [](const ScriptedName& name) { return name.place.parent || name.node; };
    if (std::ranges::none_of(names_, is_seen)) return touch_directories();
    const ScriptedName& first = names_[0];
    if (kind_ == ChangeKind::closed && first.node &&
        !(first.place.parent && programs_.begin_close(first.node))) {
        ++weakened_;
        kind_ = ChangeKind::attributes;
    }
    std::vector<ScriptedName> names = names_;
    for (ScriptedName& name : names) {
        if (!name.place.parent) name.place = replayer_.hidden_place();
    }
    replayer_.replay(
        opcode_for(kind_, is_directory_),
        names,
        [this](const Script& script) {
            const uint32_t generation = session_.known_nodes().generation(names_[0].place.parent);
            return job_for(replayer_, kind_, is_directory_, generation, script);
        },
        [this](const Script& script) { called(script); });
}

void RecordReplay::called(const Script& script) {
    programs_.end_close();
    if (script.has_succeeded()) {
        has_moved_directory_ = kind_ == ChangeKind::renamed && is_directory_ && names_[0].node;
        return touch_directories();
    }
    if (const std::optional<Script::Conflict>& conflict = script.conflict()) {
        ScriptedName& name = names_[conflict->name];
        if (name.node == conflict->node) {
            name.node = {};
            return call();
        }
        if (name.place.parent) {
            hide(conflict->name, conflict->node);
            return call();
        }
    }
    if (replayer_.has_become_read_only()) return touch_directories();
    ++weakened_;
    if (kind_ == ChangeKind::written || kind_ == ChangeKind::closed) {
        kind_ = ChangeKind::attributes;
        return call();
    }
    for (const ScriptedName& name : names_) {
        if (name.place.parent) to_touch_.push_back(name.place.parent);
    }
    touch_directories();
}

void RecordReplay::touch_directories() {
    if (to_touch_.empty()) {
        replayer_.end_record();
        return std::exchange(done_, nullptr)();
    }
    const InodeId directory = to_touch_.back();
    to_touch_.pop_back();
    replayer_.hold(directory, [=, this](bool is_held) {
        if (!is_held) return touch_directories();
        replayer_.touch_directory(directory, [this](const Script&) { touch_directories(); });
    });
}

}  // namespace lumeofs::fusefs
