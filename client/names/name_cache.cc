// SPDX-License-Identifier: Apache-2.0
#include "client/names/name_cache.h"

#include <sys/stat.h>

#include <algorithm>

#include "client/rpc/convert.h"
#include "common/base/planted_bug.h"

namespace lumeofs::client {
namespace {

constexpr size_t kEntriesMax = 256 * 1024;
constexpr size_t kRecalledMax = 64 * 1024;
constexpr size_t kXattrRoom = kMaxXattrListBytes / 2;  // far from each limit of the leader's

size_t room_taken(const wire::SetXattrT& op) { return op.name.size() + 1 + op.value.size(); }

}  // namespace

void NameCache::clear() {
    ++epoch_;
    if (places_) places_->clear();
    inodes_.clear();
    names_ = 0;
    recalled_.clear();
}

void NameCache::close() {
    clear();
    closed_ = true;
}

void NameCache::reopen() {
    clear();
    closed_ = false;
}

bool NameCache::full() const { return entries() > kEntriesMax || recalled_.size() > kRecalledMax; }

// --- asking

std::optional<Attr> NameCache::attr(InodeId ino) const {
    if (changing_.contains(ino)) return std::nullopt;
    auto it = inodes_.find(ino);
    return it == inodes_.end() ? std::nullopt : it->second.attr;
}

Attr* NameCache::kept_attr(InodeId ino) {
    auto it = inodes_.find(ino);
    return it != inodes_.end() && it->second.attr ? &*it->second.attr : nullptr;
}

std::optional<InodeId> NameCache::child(InodeId parent, const std::string& name) const {
    auto it = inodes_.find(parent);
    if (it == inodes_.end()) return std::nullopt;
    auto entry = it->second.names.find(name);
    const bool known = entry != it->second.names.end();
    if (!known && !it->second.complete) return std::nullopt;
    if (!changing_names_.empty() && changing_names_.contains({parent, name})) return std::nullopt;
    return known ? entry->second : InodeId{};
}

bool NameCache::has_changing_names(InodeId dir) const {
    const auto first = changing_names_.lower_bound({dir, ""});
    return first != changing_names_.end() && first->first == dir;
}

bool NameCache::is_settled(const Place& place) const {
    return changing_names_.empty() ||
           !changing_names_.contains({place.parent, std::string(place.name)});
}

// By either lease: that of the parent, or its own. So one busy directory on the way costs nothing.
InodeId NameCache::parent_of(InodeId dir) const {
    const auto place = places_->lower_bound({dir, {}, {}});
    if (place != places_->end() && place->child == dir && is_settled(*place)) return place->parent;
    // A rename of ours may move a directory whose name we do not know.
    if (dir == kRootInode || renames_ > 0) return {};
    const auto own = inodes_.find(dir);
    return own == inodes_.end() ? InodeId{} : own->second.parent;
}

bool NameCache::leads(InodeId top, InodeId ino) const {
    const auto reaches_top = [&](InodeId dir) {
        for (uint32_t depth = 0; dir && dir != top && depth < kDirectoriesPassedMax; ++depth)
            dir = parent_of(dir);
        return dir == top;
    };
    auto place = places_->lower_bound({ino, {}, {}});
    if (place == places_->end() || place->child != ino) return reaches_top(parent_of(ino));
    for (; place != places_->end() && place->child == ino; ++place) {
        if (is_settled(*place) && reaches_top(place->parent)) return true;
    }
    return false;
}

void NameCache::locate(const std::vector<InodeId>& inodes,
                       std::map<InodeId, Location>* found) const {
    std::unordered_map<InodeId, Place> all;
    for (const auto& [dir, entry] : inodes_) {
        for (const auto& [name, ino] : entry.names) {
            if (!ino || name == "." || name == "..") continue;
            const Place place{ino, dir, name};
            Place& first = all.try_emplace(ino, place).first->second;
            first = std::min(first, place);  // independent of hash order
        }
    }
    for (InodeId ino : inodes) {
        while (const auto node = all.extract(ino)) {
            (*found)[ino] = {node.mapped().parent, std::string(node.mapped().name)};
            ino = node.mapped().parent;
        }
    }
}

// --- answers

bool NameCache::kept(const wire::MetaReplyT& reply, InodeId ino) const {
    if (closed_) return false;
    if (std::find(reply.kept.begin(), reply.kept.end(), ino.value) == reply.kept.end()) {
        return false;
    }
    auto recalled = recalled_.find(ino);
    return recalled == recalled_.end() || reply.grant_number > recalled->second;
}

void NameCache::keep_attr(const wire::AttrT& attr) {
    Entry& known = inodes_[InodeId{attr.ino}];
    if (known.attr && known.attr->version > attr.version) return;
    known.attr = to_attr(attr);
    known.parent = InodeId{S_ISDIR(attr.mode) ? attr.parent : 0};
    known.is_inline = attr.is_inline;
    known.truncate_generation = attr.truncate_generation;
}

void NameCache::keep_name(InodeId parent, const std::string& name, InodeId child) {
    if (places_) forget_name(parent, name);
    const auto [entry, fresh] = inodes_[parent].names.insert_or_assign(name, child);
    if (fresh) ++names_;
    if (places_ && child && name != "." && name != "..")
        places_->insert({child, parent, entry->first});
}

void NameCache::keep_if_unknown(InodeId parent, const std::string& name, InodeId child) {
    const Entry& dir = inodes_[parent];
    if (!dir.complete && !dir.names.contains(name)) keep_name(parent, name, child);
}

void NameCache::learn(const wire::MetaReplyT& reply, uint64_t epoch) {
    if (epoch != epoch_ || reply.kept.empty()) return;
    if (reply.attr && kept(reply, InodeId{reply.attr->ino})) keep_attr(*reply.attr);
    for (const auto& changed : reply.changed) {
        if (changed->mode != 0 && kept(reply, InodeId{changed->ino})) keep_attr(*changed);
    }
}

void NameCache::learn_name(const wire::MetaReplyT& reply,
                           uint64_t epoch,
                           InodeId parent,
                           const std::string& name,
                           InodeId child) {
    if (epoch == epoch_ && kept(reply, parent)) keep_if_unknown(parent, name, child);
}

void NameCache::learn_listing(const wire::MetaReplyT& reply,
                              uint64_t epoch,
                              InodeId dir,
                              bool names) {
    if (epoch != epoch_ || closed_) return;
    names = names && kept(reply, dir);
    const std::set<uint64_t> listed(reply.kept.begin(), reply.kept.end());
    for (const auto& entry : reply.entries) {
        if (names) keep_if_unknown(dir, entry->name, InodeId{entry->ino});
        auto recalled = recalled_.find(InodeId{entry->ino});
        const bool late = recalled != recalled_.end() && reply.grant_number <= recalled->second;
        if (entry->attr && listed.contains(entry->ino) && !late) keep_attr(*entry->attr);
    }
}

// --- directories that we write

bool NameCache::is_written(InodeId dir) const {
    const auto found = inodes_.find(dir);
    return found != inodes_.end() && found->second.cover == dir && found->second.tenure != 0;
}

bool NameCache::writes(InodeId dir) const {
    return is_written(dir) && !is_changing(dir) && blind_removals_ == 0;
}

InodeId NameCache::leased_under(InodeId ino) const {
    const auto found = inodes_.find(ino);
    if (found == inodes_.end()) return {};
    const InodeId dir = found->second.cover;
    return is_written(dir) && inodes_.at(dir).tenure == found->second.tenure ? dir : InodeId{};
}

InodeId NameCache::cover(InodeId ino) const {
    const InodeId dir = leased_under(ino);
    return dir && writes(dir) && !is_changing(ino) ? dir : InodeId{};
}

bool NameCache::is_alone(InodeId ino) const {
    return cover(ino) && !inodes_.at(ino).seen_elsewhere;
}

bool NameCache::is_empty(InodeId dir) const {
    const Entry& entry = inodes_.at(dir);
    return entry.complete &&
           std::ranges::none_of(entry.names, [](const auto& name) { return bool(name.second); });
}

bool NameCache::has_room_for(const wire::SetXattrT& op) const {
    return room_taken(op) <= inodes_.at(InodeId{op.ino}).xattr_room;
}

void NameCache::set_cover(InodeId ino, InodeId dir) {
    Entry& entry = inodes_.at(ino);
    entry.cover = dir;
    entry.tenure = ino == dir ? ++last_tenure_ : inodes_.at(dir).tenure;
}

// A later page is older than the log. It counts for a file only if the name still means that one.
bool NameCache::learn_survey(const wire::MetaReplyT& page,
                             uint64_t epoch,
                             InodeId dir,
                             bool first) {
    if (epoch != epoch_ || !page.attr || !kept(page, dir)) return false;
    if (first ? is_changing(dir) : !is_written(dir)) return false;
    keep_attr(*page.attr);
    if (first) set_cover(dir, dir);
    learn_listing(page, epoch, dir, true);
    const std::set<uint64_t> alone(page.alone.begin(), page.alone.end());
    bool& seen_elsewhere = inodes_.at(dir).seen_elsewhere;
    seen_elsewhere = (seen_elsewhere && !first) || !alone.contains(dir.value);
    inodes_.at(dir).complete |= page.at_end;
    if (page.is_private) return true;  // its files may have been moved in
    for (const auto& entry : page.entries) {
        const InodeId ino{entry->ino};
        if (alone.contains(ino.value) && attr(ino) && child(dir, entry->name) == ino)
            set_cover(ino, dir);
    }
    return true;
}

void NameCache::stop_writing(InodeId dir) {
    if (const auto found = inodes_.find(dir); found != inodes_.end()) found->second.tenure = 0;
}

void NameCache::add_made(const Attr& attr, InodeId parent) {
    Entry& entry = inodes_[attr.ino];
    entry.attr = attr;
    entry.is_inline = S_ISREG(attr.mode);
    entry.complete = S_ISDIR(attr.mode);
    entry.xattr_room = kXattrRoom;
    if (S_ISDIR(attr.mode)) entry.parent = parent;
    set_cover(attr.ino, S_ISDIR(attr.mode) ? attr.ino : parent);
}

std::unique_ptr<wire::AttrT> NameCache::wire_attr(InodeId ino) const {
    const Entry& entry = inodes_.at(ino);
    auto attr = std::make_unique<wire::AttrT>();
    put_attr(*entry.attr, attr.get());
    attr->parent = entry.parent.value;
    attr->is_inline = entry.is_inline;
    attr->truncate_generation = entry.truncate_generation;
    return attr;
}

void NameCache::follow(const wire::MutationOpUnion& op, InodeId subject, InodeId victim) {
    for (const wire::Footprint::Name& one : wire::footprint_of(op).names) {
        const std::string name(one.name);
        if (one.after == NameChange::After::changed) {
            keep_name(one.parent, name, subject);
            if (!S_ISDIR(inodes_.at(subject).attr->mode)) set_cover(subject, one.parent);
        } else if (inodes_.at(one.parent).complete) {
            forget_name(one.parent, name);
        } else {
            keep_name(one.parent, name, InodeId{});
        }
    }
    if (const auto* set = op.AsSetXattr()) inodes_.at(subject).xattr_room -= room_taken(*set);
    if (victim && inodes_.at(victim).attr->nlink == 0) forget(victim);
}

void NameCache::update(const wire::AttrT& attr) {
    if (kept_attr(InodeId{attr.ino})) keep_attr(attr);
}

// --- our own changes at the leader

NameChange NameCache::begin(const wire::MutationOpUnion& op) {
    NameChange change;
    change.epoch = epoch_;
    const wire::Footprint print = wire::footprint_of(op);
    change.inodes = print.inodes;
    for (const wire::Footprint::Name& one : print.names) {
        std::string name(one.name);
        change.inodes.push_back(one.parent);
        if (auto known = child(one.parent, name); known && *known) change.inodes.push_back(*known);
        change.names.push_back({one.parent, std::move(name), one.after});
    }
    if (const auto* make = op.AsMake()) change.makes_directory = S_ISDIR(make->mode);
    if (const auto* set = op.AsSetXattr(); set && has(InodeId{set->ino}))
        inodes_.at(InodeId{set->ino}).xattr_room = 0;
    const auto* rename = op.AsRename();
    if (rename && (rename->flags & wire::kRenameWhiteout) == 0 &&
        print.names[1].after == NameChange::After::changed) {
        const auto from = child(change.names[0].parent, change.names[0].name);
        const auto to = child(change.names[1].parent, change.names[1].name);
        if (from && to && *from != *to) change.move = NameChange::Move{*from, *to};
    }
    change.renames = rename != nullptr;
    renames_ += change.renames ? 1 : 0;
    change.removes_blindly = op.AsUnlink() && op.AsUnlink()->directory && change.inodes.size() < 2;
    blind_removals_ += change.removes_blindly ? 1 : 0;
    for (InodeId ino : change.inodes) ++changing_[ino];
    for (const auto& one : change.names) changing_names_.insert({one.parent, one.name});
    return change;
}

// Attributes that the answer does not name are forgotten. A refusal leaves everything as it was.
void NameCache::end(NameChange change, const MetaAnswer& answer) {
    renames_ -= change.renames ? 1 : 0;
    blind_removals_ -= change.removes_blindly ? 1 : 0;
    for (InodeId ino : change.inodes) {
        if (--changing_.at(ino) == 0) changing_.erase(ino);
    }
    for (const auto& one : change.names) {
        changing_names_.erase(changing_names_.find({one.parent, one.name}));
    }
    if (!answer.status.is_ok()) return;
    // Nothing was recalled meanwhile: it found what we knew.
    const bool moved = change.move &&
                       child(change.names[0].parent, change.names[0].name) == change.move->from &&
                       child(change.names[1].parent, change.names[1].name) == change.move->to;
    const wire::MetaReplyT& reply = answer.reply;
    if (reply.attr) change.inodes.push_back(InodeId{reply.attr->ino});
    for (const auto& changed : reply.changed) change.inodes.push_back(InodeId{changed->ino});
    for (InodeId ino : change.inodes) {
        if (change.epoch != epoch_ || !kept(reply, ino)) forget(ino);
        // A file may have a name in another directory now.
        if (!change.names.empty() && !is_written(ino)) stop_writing(ino);
    }
    if (change.epoch != epoch_) return;
    if (moved) change.names[0].after = NameChange::After::absent;
    learn(reply, change.epoch);
    const InodeId ino{reply.attr ? reply.attr->ino : 0};
    for (const auto& [parent, name, after] : change.names) {
        forget_name(parent, name);
        if (!kept(reply, parent)) continue;
        if (after == NameChange::After::absent) keep_name(parent, name, InodeId{});
        if (after == NameChange::After::changed && ino) keep_name(parent, name, ino);
        if (after != NameChange::After::unknown) continue;
        inodes_[parent].complete = false;
        stop_writing(parent);  // a survey that is under way may be past that name
    }
    // Nobody knew of it before this answer, so its lease began while it was empty. The answer of a
    // repeated request may be from any time before.
    if (change.makes_directory && ino && answer.tries == 1 && kept(reply, ino)) {
        inodes_[ino].complete = true;
    }
}

void NameCache::forget_name(InodeId parent, const std::string& name) {
    auto it = inodes_.find(parent);
    if (it == inodes_.end()) return;
    const auto entry = it->second.names.find(name);
    if (entry == it->second.names.end()) return;
    if (places_) places_->erase({entry->second, parent, name});
    it->second.names.erase(entry);
    --names_;
}

void NameCache::forget(InodeId ino) {
    auto it = inodes_.find(ino);
    if (it == inodes_.end()) return;
    if (places_) {
        for (const auto& [name, child] : it->second.names) places_->erase({child, ino, name});
    }
    names_ -= it->second.names.size();
    inodes_.erase(it);
}

void NameCache::recall(InodeId ino, uint64_t last_grant) {
    if (planted_bug("client.keep_recalled_names")) return;
    forget(ino);
    uint64_t& last = recalled_[ino];
    last = std::max(last, last_grant);
}

}  // namespace lumeofs::client
