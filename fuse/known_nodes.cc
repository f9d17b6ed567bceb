// SPDX-License-Identifier: Apache-2.0
#include "fuse/known_nodes.h"

#include <sys/stat.h>

#include <functional>
#include <utility>

namespace lumeofs::fusefs {
namespace {

bool is_kept(const client::Attr& attr) { return !S_ISREG(attr.mode) && !S_ISLNK(attr.mode); }

// The kernel asks for "." and ".." on its way up from a handle, and keeps no such name.
bool is_place(const client::Attr& attr, const Place& place) {
    return S_ISDIR(attr.mode) && place.name != "." && place.name != "..";
}

}  // namespace

size_t KnownNodes::key(const Place& place) {
    return std::hash<std::string>()(place.name) ^
           std::hash<InodeId>()(place.parent) * 0x9e3779b97f4a7c15;
}

void KnownNodes::leave(InodeId ino, const Place& place) {
    auto there = at_.find(key(place));
    if (there != at_.end() && there->second == ino) at_.erase(there);
}

void KnownNodes::put(InodeId ino, Node& node, const Place& place) {
    leave(ino, node.place);
    node.place = place;
    at_[key(place)] = ino;
    node.doubtful.reset();
    node.last_named = ++answers_;
}

void KnownNodes::named(const client::Attr& attr, const Place& place, Arrival arrival) {
    if (!S_ISDIR(attr.mode) || arrival == Arrival::doubtful) left(place);
    if (!is_kept(attr)) return;
    Node& node = nodes_[attr.ino];
    ++node.names;
    node.attr = attr;
    if (!is_place(attr, place)) return;
    if (arrival == Arrival::sure || node.names == 1) return put(attr.ino, node, place);
    node.doubtful = place;
}

void KnownNodes::arrived(InodeId ino) {
    const auto it = nodes_.find(ino);
    if (it != nodes_.end() && it->second.doubtful)
        put(ino, it->second, Place(*it->second.doubtful));
}

std::optional<Place> KnownNodes::elsewhere(const client::Attr& attr, const Place& place) const {
    if (!is_place(attr, place) || !had_place(attr.ino)) return std::nullopt;
    // In the same parent the kernel needs no other lock.
    const Node& node = nodes_.at(attr.ino);
    if (node.place.parent != place.parent)
        return place_of(attr.ino).value_or(Place{node.place.parent, ""});
    if (!node.doubtful || node.doubtful->parent == place.parent) return std::nullopt;
    return at_.contains(key(*node.doubtful)) ? Place{node.doubtful->parent, ""} : node.doubtful;
}

uint64_t KnownNodes::last_named(InodeId ino) const {
    const auto it = nodes_.find(ino);
    return it == nodes_.end() ? 0 : it->second.last_named;
}

std::optional<Place> KnownNodes::place_of(InodeId ino) const {
    const auto it = nodes_.find(ino);
    if (it == nodes_.end()) return std::nullopt;
    const auto there = at_.find(key(it->second.place));
    const bool still = there != at_.end() && there->second == ino;
    return still ? std::optional(it->second.place) : std::nullopt;
}

bool KnownNodes::had_place(InodeId ino) const {
    const auto it = nodes_.find(ino);
    return it != nodes_.end() && it->second.place.parent;
}

void KnownNodes::renamed(const Place& from, const Place& to, bool exchange) {
    const auto moved = at_.extract(key(from)), other = at_.extract(key(to));
    if (moved) put(moved.mapped(), nodes_.at(moved.mapped()), to);
    if (other && exchange) put(other.mapped(), nodes_.at(other.mapped()), from);
}

void KnownNodes::has_no_name(InodeId ino) {
    const auto it = nodes_.find(ino);
    if (it != nodes_.end()) leave(ino, std::exchange(it->second.place, {}));
}

void KnownNodes::forget(InodeId ino, uint64_t count) {
    auto it = nodes_.find(ino);
    if (it == nodes_.end()) return;
    if (it->second.names <= count) {
        leave(ino, it->second.place);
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

std::optional<client::Attr> KnownNodes::removed(InodeId ino) const {
    auto it = nodes_.find(ino);
    if (it == nodes_.end()) return std::nullopt;
    client::Attr attr = it->second.attr;
    attr.nlink = 0;
    attr.attr_time = 0;
    return attr;
}

}  // namespace lumeofs::fusefs
