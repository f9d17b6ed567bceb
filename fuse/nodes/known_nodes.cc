// SPDX-License-Identifier: Apache-2.0
#include "fuse/nodes/known_nodes.h"

#include <sys/stat.h>

#include <algorithm>
#include <climits>
#include <functional>
#include <utility>

#include "client/rpc/convert.h"
#include "common/wire/handover.h"

namespace lumeofs::fusefs {
namespace {

bool is_kept(const client::Attr& attr) { return !S_ISREG(attr.mode) && !S_ISLNK(attr.mode); }

// The kernel asks for "." and ".." on its way up from a handle, and keeps no such name.
bool is_place(const client::Attr& attr, const Place& place) {
    return S_ISDIR(attr.mode) && place.parent && place.name != "." && place.name != "..";
}

std::unique_ptr<wire::SavedPlaceT> saved_place(const Place& place, InodeId ino = {}) {
    auto saved = std::make_unique<wire::SavedPlaceT>();
    saved->parent = place.parent.value;
    saved->name = place.name;
    saved->ino = ino.value;
    return saved;
}

Place restored_place(const wire::SavedPlaceT& saved) { return {InodeId{saved.parent}, saved.name}; }

}  // namespace

size_t KnownNodes::Hash::operator()(const Place& place) const {
    return std::hash<std::string>()(place.name) ^
           std::hash<InodeId>()(place.parent) * 0x9e3779b97f4a7c15;
}

uint64_t KnownNodes::bytes() const {
    constexpr uint64_t kPerEntry = 48;  // number, links, bucket and rounding
    return nodes_.size() * (sizeof(Node) + kPerEntry) + at_.size() * (sizeof(Place) + kPerEntry);
}

InodeId KnownNodes::at(const Place& place) const {
    const auto there = at_.find(place);
    return there == at_.end() ? InodeId{} : there->second;
}

void KnownNodes::leave(InodeId ino, const Place& place) {
    if (is_at(ino, place)) left(place);
}

void KnownNodes::put(InodeId ino, const Place& place, bool sure) {
    Node& node = nodes_.at(ino);
    if (node.doubtful && node.doubtful != node.place) leave(ino, *node.doubtful);
    if (sure) leave(ino, std::exchange(node.place, place));
    node.doubtful = sure ? std::nullopt : std::optional(place);
    at_[place] = ino;
}

bool KnownNodes::is_restless(const Node& node) const {
    return node.moves == kRestlessMoves && loop_.now() - node.moved_at < kRest;
}

void KnownNodes::count_move(Node& node, InodeId parent) const {
    const InodeId last = std::exchange(node.last_parent, parent);
    if (!last || last == parent) return;
    const bool goes_on = is_restless(node) || loop_.now() - node.moved_at < kStep;
    node.moves = goes_on ? std::min(node.moves + 1, kRestlessMoves) : 1;
    node.moved_at = loop_.now();
}

void KnownNodes::named(const client::Attr& attr, const Place& place) {
    const bool sure = !is_elsewhere(attr, place);
    if (!S_ISDIR(attr.mode)) left(place);
    if (!is_kept(attr)) return;
    Node& node = nodes_[attr.ino];
    ++node.names;
    generations_.named(attr.ino);
    node.attr = attr;
    if (!is_place(attr, place)) return;
    if (!sure) node.elsewhere_until = loop_.now() + kRest;
    count_move(node, place.parent);
    put(attr.ino, place, sure);
}

bool KnownNodes::arrived(InodeId ino, const Place& place) {
    if (!had_place(ino)) return true;
    const Node& node = nodes_.at(ino);
    if (!is_at(ino, place) || node.doubtful.value_or(node.place) != place) return false;
    const bool sure = !node.doubtful || !is_restless(node);
    put(ino, place, true);
    if (!sure) put(ino, place, false);
    return true;
}

void KnownNodes::may_be_at(InodeId ino, const Place& place) {
    if (had_place(ino)) put(ino, place, false);
}

// One that has lost its name may have been in a rename of this mount just then.
bool KnownNodes::is_elsewhere(const client::Attr& attr, const Place& place) const {
    if (!is_place(attr, place) || !had_place(attr.ino)) return false;
    const Node& node = nodes_.at(attr.ino);
    return node.doubtful || node.place.parent != place.parent || !is_at(attr.ino, node.place);
}

bool KnownNodes::was_elsewhere_lately(InodeId ino) const {
    const auto it = nodes_.find(ino);
    return it != nodes_.end() && loop_.now() < it->second.elsewhere_until;
}

bool KnownNodes::has_moved_lately(InodeId ino) const {
    return was_elsewhere_lately(ino) && loop_.now() - nodes_.at(ino).moved_at < kRest;
}

std::optional<Place> KnownNodes::place_of(InodeId ino) const {
    const auto it = nodes_.find(ino);
    if (it == nodes_.end() || !is_at(ino, it->second.place)) return std::nullopt;
    return it->second.place;
}

std::string KnownNodes::path_of(InodeId ino) const {
    std::string path;
    while (had_place(ino) && path.size() < PATH_MAX) {  // old places may form a circle
        const Place& place = nodes_.at(ino).place;
        path.insert(0, "/" + place.name + (is_at(ino, place) ? "" : " (deleted)"));
        ino = place.parent;
    }
    return path;
}

InodeId KnownNodes::parent_of(InodeId ino) const {
    const auto it = nodes_.find(ino);
    return it == nodes_.end() ? InodeId{} : it->second.place.parent;
}

void KnownNodes::renamed(const Place& from, const Place& to, bool exchange) {
    const auto moved = at_.extract(from), other = at_.extract(to);
    const auto move = [this](InodeId ino, const Place& place) {
        Node& node = nodes_.at(ino);
        count_move(node, place.parent);
        put(ino, place, !node.doubtful);
    };
    if (moved) move(moved.mapped(), to);
    if (other && exchange) move(other.mapped(), from);
}

void KnownNodes::retire(const Place& place) {
    if (const InodeId ino = at(place)) generations_.retire(ino);
    left(place);
}

void KnownNodes::has_no_name(InodeId ino) {
    const auto it = nodes_.find(ino);
    if (it == nodes_.end()) return;
    leave(ino, std::exchange(it->second.place, {}));
    if (const auto doubtful = std::exchange(it->second.doubtful, {})) leave(ino, *doubtful);
}

void KnownNodes::forget(InodeId ino, uint64_t count) {
    if (is_stand_in(ino)) return forget_stand_in(ino);
    auto it = nodes_.find(ino);
    if (it == nodes_.end()) return generations_.forgotten(ino);
    if (it->second.names <= count) {
        generations_.forgotten(ino);
        has_no_name(ino);
        nodes_.erase(it);
    } else {
        it->second.names -= count;
    }
}

void KnownNodes::seen(const client::Attr& attr) {
    if (!is_kept(attr)) return;
    if (auto it = nodes_.find(attr.ino); it != nodes_.end()) it->second.attr = attr;
}

std::vector<uint64_t> KnownNodes::directories(size_t most) const {
    std::vector<uint64_t> found;
    for (auto it = at_.begin(); it != at_.end() && found.size() < most; ++it)
        found.push_back(it->second.value);
    return found;
}

std::optional<client::Attr> KnownNodes::last_seen(InodeId ino) const {
    auto it = nodes_.find(ino);
    if (it == nodes_.end()) return std::nullopt;
    client::Attr attr = it->second.attr;
    attr.attr_time = attr.name_time = 0;
    return attr;
}

std::optional<client::Attr> KnownNodes::removed(InodeId ino) const {
    std::optional<client::Attr> attr = last_seen(ino);
    if (attr) attr->nlink = 0;
    return attr;
}

InodeId KnownNodes::add_stand_in(InodeId directory, const Place& place) {
    left(place);
    const InodeId stand_in{next_stand_in_++};
    stand_ins_[stand_in] = {directory, place};
    stand_ins_at_[place].insert(stand_in);
    return stand_in;
}

void KnownNodes::forget_stand_in(InodeId stand_in) {
    const auto gone = stand_ins_.extract(stand_in);
    if (!gone) return;
    const auto there = stand_ins_at_.find(gone.mapped().place);
    there->second.erase(stand_in);
    if (there->second.empty()) stand_ins_at_.erase(there);
}

std::vector<InodeId> KnownNodes::stood_in_at(const Place& place) const {
    std::vector<InodeId> directories;
    const auto there = stand_ins_at_.find(place);
    if (there == stand_ins_at_.end()) return directories;
    for (InodeId stand_in : there->second) {
        if (had_place(stood_for(stand_in))) directories.push_back(stood_for(stand_in));
    }
    return directories;
}

// A handle may name one that is forgotten. No inode is found by that number.
InodeId KnownNodes::stood_for(InodeId stand_in) const {
    const auto it = stand_ins_.find(stand_in);
    return it == stand_ins_.end() ? stand_in : it->second.directory;
}

void KnownNodes::save(wire::SavedNodesT* saved) const {
    for (const auto& [ino, node] : nodes_) {
        wire::SavedNodeT& one = wire::append(saved->nodes);
        one.attr = std::make_unique<wire::AttrT>();
        client::put_attr(node.attr, one.attr.get());
        one.lookups = node.names;
        one.place = saved_place(node.place);
        if (node.doubtful) one.doubtful = saved_place(*node.doubtful);
    }
    for (const auto& [place, ino] : at_) saved->places.push_back(saved_place(place, ino));
    for (const auto& [number, stand_in] : stand_ins_) {
        wire::SavedStandInT& one = wire::append(saved->stand_ins);
        one.number = number.value;
        one.place = saved_place(stand_in.place, stand_in.directory);
    }
    saved->next_stand_in = next_stand_in_;
}

void KnownNodes::restore(const wire::SavedNodesT& saved) {
    for (const auto& one : saved.nodes) {
        if (!one->attr || !one->place) continue;
        Node& node = nodes_[InodeId{one->attr->ino}];
        node.attr = client::to_attr(*one->attr);
        node.names = one->lookups;
        node.place = restored_place(*one->place);
        if (one->doubtful) node.doubtful = restored_place(*one->doubtful);
    }
    for (const auto& one : saved.places) at_[restored_place(*one)] = InodeId{one->ino};
    for (const auto& one : saved.stand_ins) {
        if (!one->place) continue;
        const Place place = restored_place(*one->place);
        stand_ins_[InodeId{one->number}] = {InodeId{one->place->ino}, place};
        stand_ins_at_[place].insert(InodeId{one->number});
    }
    next_stand_in_ = saved.next_stand_in;
}

}  // namespace lumeofs::fusefs
