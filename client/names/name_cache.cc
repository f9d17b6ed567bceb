// SPDX-License-Identifier: Apache-2.0
#include "client/names/name_cache.h"

#include <sys/stat.h>

#include <algorithm>

#include "client/rpc/convert.h"
#include "common/base/planted_bug.h"
#include "common/wire/permission_lease.h"

namespace lumeofs::client {
namespace {

// Heap memory in the containers, with their buckets.
constexpr size_t kEntryOverheadBytes = 96;
constexpr size_t kNameNodeBytes = 80;
constexpr size_t kPlaceNodeBytes = 64;
constexpr size_t kViewNumberBytes = 96;

constexpr size_t kManyNames = 32;
constexpr size_t kXattrRoom = kMaxXattrListBytes / 2;  // far from each limit of the leader's

size_t room_taken(const wire::SetXattrT& op) { return op.name.size() + 1 + op.value.size(); }

}  // namespace

const NameCache::Contents& NameCache::Entry::contents() const {
    static const Contents kNone;
    return stored ? *stored : kNone;
}

NameCache::Contents& NameCache::Entry::edit() {
    if (!stored) stored = std::make_unique<Contents>();
    return *stored;
}

void NameCache::clear() {
    forget_views();
    grants_.reset();
    if (places_) places_->clear();
    inodes_.clear();
    recalled_listings_.clear();
    order_.clear();
    names_ = 0;
    set_bytes(0);
}

// --- memory

NameCache::Entry& NameCache::entry_of(InodeId ino) {
    const auto [at, fresh] = inodes_.try_emplace(ino);
    if (fresh) {
        at->second.position = order_.add(ino);
        if (ViewNumbers::is_view(ino)) ++view_entries_;
        count_reference(ino, 1);
        charge(at->second);
    }
    return at->second;
}

void NameCache::charge(Entry& entry) {
    uint64_t size = sizeof(Entry) + kEntryOverheadBytes;
    if (entry.attr) size += entry.attr->xattrs.heap_bytes();
    if (const Contents* more = entry.stored.get()) {
        const size_t per_name = kNameNodeBytes + (places_ ? kPlaceNodeBytes : 0) +
                                (ViewNumbers::is_view(entry.position->ino) ? kViewNumberBytes : 0);
        size += sizeof(Contents) + more->name_bytes + more->listing.heap_bytes() +
                name_heap_bytes(more->target) + more->file_bytes + more->names.size() * per_name;
    }
    set_bytes(bytes_ + size - std::exchange(entry.charged_bytes, size));
    if (size > bytes_ / 2) dominant_ = entry.position->ino;
}

void NameCache::set_bytes(uint64_t bytes) {
    if (std::exchange(bytes_, bytes) != bytes && on_resize_) on_resize_(bytes);
}

// The entry has protected our own changes against older replies, so those must be void now.
// Logged changes have no grant number to compare with.
void NameCache::evict(InodeId ino) {
    grants_.void_overtaken();
    if (inodes_.at(ino).cover) grants_.next_epoch();
    grants_.surplus().insert(ino);
    forget(ino);
}

void NameCache::shrink_to(uint64_t most_bytes, size_t most_leases, const Filter& is_busy) {
    while (bytes_ > most_bytes && !recalled_listings_.empty())
        take_recalled_listing(recalled_listings_.begin()->first);
    // A directory that keeps growing is always in use, and would displace everything else.
    if (bytes_ > most_bytes && has(dominant_) && inodes_.at(dominant_).charged_bytes > bytes_ / 2)
        evict(dominant_);
    const size_t round = leases();
    for (size_t i = 0; i < 2 * round && (bytes_ > most_bytes || leases() > most_leases); ++i) {
        const InodeId ino = order_.next_victim();
        const Entry& entry = inodes_.at(ino);
        // Names are smaller than attributes, and suffice to reopen a cached file.
        const size_t names = entry.contents().names.size();
        const bool is_valuable = is_written(ino) ||
                                 (names > 1 && order_.is_recent(entry.position)) ||
                                 (names >= kManyNames && names_ < 2 * leases());
        if (!is_busy(ino) && (!is_valuable || i >= round)) evict(ino);
    }
}

void NameCache::evict_unused(Nanos time, const Filter& is_busy) {
    for (InodeId ino : order_.unused_for(time)) {
        if (!is_busy(ino) && !leased_under(ino)) evict(ino);
    }
}

std::vector<InodeId> NameCache::leased_files_in(InodeId dir) const {
    std::vector<InodeId> files;
    if (!has(dir)) return files;
    for (const auto& [name, ino] : inodes_.at(dir).contents().names) {
        const auto file = inodes_.find(ino);
        if (file != inodes_.end() && file->second.attr && !S_ISDIR(file->second.attr->mode))
            files.push_back(ino);
    }
    std::ranges::sort(files);
    return files;
}

// --- asking

std::optional<Attr> NameCache::attr(InodeId ino) const {
    auto it = inodes_.find(ino);
    if (it == inodes_.end() || is_changing(ino)) return std::nullopt;
    order_.use(it->second.position);
    return it->second.attr;
}

bool NameCache::has_attr(InodeId ino) const {
    auto it = inodes_.find(ino);
    return it != inodes_.end() && it->second.attr && !is_changing(ino);
}

const std::string* NameCache::link_target(InodeId ino) const {
    const std::string* target = attr(ino) ? &inodes_.at(ino).contents().target : nullptr;
    return target && !target->empty() ? target : nullptr;
}

const KeptListing* NameCache::listing(InodeId dir) const {
    const std::optional<Attr> now = attr(dir);
    const KeptListing* names = now ? &inodes_.at(dir).contents().listing : nullptr;
    return names && names->is_current(*now) ? names : nullptr;
}

std::optional<uint64_t> NameCache::unlisted_from(InodeId dir) const {
    auto it = inodes_.find(dir);
    if (it == inodes_.end()) return 0;
    return it->second.complete ? std::nullopt : std::optional(it->second.contents().listed_to);
}

InodeId NameCache::listed_parent(InodeId dir) const {
    auto it = inodes_.find(dir);
    return it == inodes_.end() || dir == kRootInode ? InodeId{} : it->second.parent;
}

Attr* NameCache::kept_attr(InodeId ino) {
    auto it = inodes_.find(ino);
    return it != inodes_.end() && it->second.attr ? &*it->second.attr : nullptr;
}

std::optional<InodeId> NameCache::child(InodeId parent, const std::string& name) const {
    auto it = inodes_.find(parent);
    if (it == inodes_.end()) return std::nullopt;
    order_.use(it->second.position);
    const auto& names = it->second.contents().names;
    auto entry = names.find(name);
    const bool known = entry != names.end();
    if (!known && (!it->second.complete || name == "." || name == "..")) return std::nullopt;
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
    return renames_ > 0 ? InodeId{} : listed_parent(dir);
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
    const std::set<InodeId> wanted(inodes.begin(), inodes.end());
    std::unordered_map<InodeId, Place> all;
    for (const auto& [dir, entry] : inodes_) {
        for (const auto& [name, ino] : entry.contents().names) {
            if (!ino || name == "." || name == "..") continue;
            if (!wanted.contains(ino) && !(has(ino) && inodes_.at(ino).stored)) continue;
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

// For a view, it also notes the leases.
bool NameCache::kept(const wire::MetaReplyT& reply, InodeId ino) {
    const auto counts = [&](uint64_t lease) {
        return grants_.counts(reply.grant_number, InodeId{lease});
    };
    if (!ViewNumbers::is_view(ino))
        return std::ranges::find(reply.kept, ino.value) != reply.kept.end() && counts(ino.value);
    if (reply.kept.empty() || !std::ranges::all_of(reply.kept, counts)) return false;
    for (const uint64_t lease : reply.kept) view_leases_.emplace(lease);
    return true;
}

void NameCache::keep_attr(const wire::AttrT& attr) {
    // The older times under a permission lease must not replace those that the kernel is lent now.
    const InodeId permissions = wire::permission_lease_of(InodeId{attr.ino});
    if (S_ISDIR(attr.mode) && permissions.value != attr.ino && has(permissions)) {
        grants_.surplus().insert(permissions);
        forget(permissions);
    }
    Entry& known = entry_of(InodeId{attr.ino});
    if (known.attr && known.attr->version > attr.version) return;
    known.attr = to_attr(attr);
    known.parent = InodeId{S_ISDIR(attr.mode) ? attr.parent : 0};
    known.is_inline = attr.is_inline;
    known.truncate_generation = attr.truncate_generation;
    charge(known);
}

void NameCache::keep_link_target(InodeId ino, std::string_view target) {
    const Attr* link = target.empty() ? nullptr : kept_attr(ino);
    if (!link || !S_ISLNK(link->mode)) return;
    Entry& entry = inodes_.at(ino);
    entry.edit().target = target;
    charge(entry);
}

void NameCache::keep_name(InodeId parent, const std::string& name, InodeId child) {
    if (places_ || ViewNumbers::is_view(parent)) forget_name(parent, name);
    count_reference(child, 1);
    Entry& dir = entry_of(parent);
    const auto [entry, fresh] = dir.edit().names.insert_or_assign(name, child);
    if (fresh) {
        ++names_;
        dir.edit().name_bytes += name_heap_bytes(name);
        charge(dir);
    }
    if (places_ && child && name != "." && name != "..")
        places_->insert({child, parent, entry->first});
}

void NameCache::keep_if_unknown(InodeId parent, const std::string& name, InodeId child) {
    const Entry& dir = entry_of(parent);
    if (!dir.complete && !dir.contents().names.contains(name)) keep_name(parent, name, child);
}

void NameCache::learn(const wire::MetaReplyT& reply, uint64_t epoch) {
    if (!grants_.receive(reply, epoch)) return;
    if (reply.attr && kept(reply, InodeId{reply.attr->ino})) keep_attr(*reply.attr);
    if (reply.attr && reply.attr->view == wire::kLiveView &&
        kept(reply, wire::permission_lease_of(InodeId{reply.attr->ino}))) {
        wire::AttrT permissions = *reply.attr;
        permissions.ino = wire::permission_lease_of(InodeId{permissions.ino}).value;
        keep_attr(permissions);
    }
    for (const auto& changed : reply.changed) {
        if (changed->mode != 0 && kept(reply, InodeId{changed->ino})) keep_attr(*changed);
    }
}

void NameCache::learn_name(const wire::MetaReplyT& reply,
                           uint64_t epoch,
                           InodeId parent,
                           const std::string& name,
                           InodeId child) {
    if (grants_.receive(reply, epoch) && kept(reply, parent)) keep_if_unknown(parent, name, child);
}

void NameCache::learn_listing(const wire::MetaReplyT& reply,
                              uint64_t epoch,
                              InodeId dir,
                              bool names) {
    if (!grants_.receive(reply, epoch)) return;
    names = names && kept(reply, dir);
    const bool keeps_all = ViewNumbers::is_view(dir) && kept(reply, dir);
    const std::set<uint64_t> listed(reply.kept.begin(), reply.kept.end());
    for (const auto& entry : reply.entries) {
        const InodeId ino{entry->ino};
        if (names) keep_if_unknown(dir, entry->name, ino);
        const bool is_leased =
            listed.contains(ino.value) && grants_.counts(reply.grant_number, ino);
        if (entry->attr && (keeps_all || is_leased)) {
            keep_attr(*entry->attr);
            keep_link_target(ino, as_text(entry->target));
        }
    }
}

// Under one lease only our own changes come between the pages, and those update the names.
void NameCache::learn_order(const wire::MetaReplyT& page, uint64_t cookie) {
    const InodeId dir{page.attr->ino};
    const Attr* now = kept(page, dir) ? kept_attr(dir) : nullptr;
    if (!now || now->version != page.attr->version) return;
    Entry& entry = inodes_.at(dir);
    Contents& contents = entry.edit();
    contents.listing.keep(page, cookie);
    charge(entry);
    if (cookie > contents.listed_to) return;
    if (!page.entries.empty())
        contents.listed_to = std::max(contents.listed_to, page.entries.back()->cookie);
    entry.complete |= page.at_end;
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
    return entry.complete && std::ranges::none_of(entry.contents().names, [](const auto& name) {
               return bool(name.second);
           });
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
    if (!grants_.receive(page, epoch) || !page.attr || !kept(page, dir)) return false;
    if (first ? is_changing(dir) : !is_written(dir)) return false;
    keep_attr(*page.attr);
    if (first) set_cover(dir, dir);
    recall(wire::permission_lease_of(dir), page.grant_number);  // the log may change them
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
    Entry& entry = entry_of(attr.ino);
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
    log_in_listings(op, subject);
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
    if (const auto* set = op.AsSetXattr()) {
        size_t& room = inodes_.at(subject).xattr_room;
        room -= std::min(room, room_taken(*set));
    }
    if (const auto* make = op.AsMake()) keep_link_target(subject, make->target);
    charge(inodes_.at(subject));
    if (victim && inodes_.at(victim).attr->nlink == 0) forget(victim);
}

void NameCache::update(const wire::AttrT& attr) {
    if (kept_attr(InodeId{attr.ino})) keep_attr(attr);
}

// --- our own changes at the leader

NameChange NameCache::begin(const wire::MutationOpUnion& op) {
    NameChange change;
    change.epoch = epoch();
    change.changes_other_names = op.AsMirrorStep() != nullptr;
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
    note_listings(op, &change);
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
    for (const auto& changed : reply.changed) {
        const InodeId ino = change.inodes.emplace_back(changed->ino);
        if (changed->mode != 0 && has(ino) && !kept(reply, ino)) grants_.surplus().insert(ino);
    }
    const bool counts = grants_.receive(reply, change.epoch);
    for (InodeId ino : change.inodes) {
        if (!counts || !kept(reply, ino) || change.changes_other_names) forget(ino);
        // A file may have a name in another directory now.
        if (!change.names.empty() && !is_written(ino)) stop_writing(ino);
    }
    if (!counts) return;
    if (moved) change.names[0].after = NameChange::After::absent;
    learn(reply, change.epoch);
    if (reply.existed || (change.renames && !moved)) change.listed.clear();
    follow_in_listings(change, reply);
    const InodeId ino{reply.attr ? reply.attr->ino : 0};
    for (const auto& [parent, name, after] : change.names) {
        forget_name(parent, name);
        if (!kept(reply, parent)) continue;
        if (after == NameChange::After::absent) keep_name(parent, name, InodeId{});
        if (after == NameChange::After::changed && ino) keep_name(parent, name, ino);
        if (after != NameChange::After::unknown) continue;
        Entry& dir = entry_of(parent);
        dir.complete = false;
        if (dir.stored) dir.stored->listed_to = 0;
        stop_writing(parent);  // a survey that is under way may be past that name
    }
    // Nobody knew of it before this answer, so its lease began while it was empty. The answer of a
    // repeated request may be from any time before.
    if (change.makes_directory && ino && answer.tries == 1 && kept(reply, ino)) {
        entry_of(ino).complete = true;
    }
}

void NameCache::forget_name(InodeId parent, const std::string& name) {
    auto it = inodes_.find(parent);
    if (it == inodes_.end()) return;
    const auto entry = it->second.contents().names.find(name);
    if (entry == it->second.contents().names.end()) return;
    if (places_) places_->erase({entry->second, parent, name});
    count_reference(entry->second, -1);
    it->second.edit().name_bytes -= name_heap_bytes(name);
    it->second.edit().names.erase(entry);
    --names_;
    charge(it->second);
}

void NameCache::forget(InodeId ino) {
    auto it = inodes_.find(ino);
    if (it == inodes_.end()) return;
    if (places_) {
        for (const auto& [name, child] : it->second.contents().names)
            places_->erase({child, ino, name});
    }
    if (ViewNumbers::is_view(ino)) {
        for (const auto& [name, child] : it->second.contents().names) count_reference(child, -1);
        count_reference(ino, -1);
        if (--view_entries_ == 0) grants_.surplus().merge(std::exchange(view_leases_, {}));
    }
    names_ -= it->second.contents().names.size();
    order_.remove(it->second.position);
    set_bytes(bytes_ - it->second.charged_bytes);
    inodes_.erase(it);
}

void NameCache::recall(InodeId ino, uint64_t last_grant) {
    if (planted_bug("client.keep_recalled_names")) return;
    if (covers_views(ino) && !planted_bug("client.snapshot_outlasts_lease")) forget_views();
    set_listing_aside(ino);
    forget(ino);
    grants_.recall(ino, last_grant);
}

}  // namespace lumeofs::client
