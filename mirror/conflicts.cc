// SPDX-License-Identifier: Apache-2.0
#include "mirror/conflicts.h"

#include <sys/stat.h>

namespace lumeofs::mirror {
namespace {

constexpr const char* kPinned = "its replacement is in conflict";
constexpr const char* kNameGone = "that name was removed or renamed there";

class Scales {
public:
    Scales(const Changes& lost,
           const Changes& since,
           const Taken& taken,
           const std::set<Name>& pinned,
           const std::function<InodeId(const Name&)>& find,
           const std::set<InodeId>& failed_edits)
        : lost_(lost),
          since_(since),
          taken_(taken),
          pinned_(pinned),
          find_(find),
          outdated_(failed_edits) {
        for (const auto& [ino, copy] : taken.copies) placed_.insert(ino);
    }

    // Names are freed before they are given, and directories go when they are empty.
    std::vector<Item> weigh() {
        sort_out();
        find_displaced();
        for (std::vector<Item>* some : {&removals_, &makes_, &moves_})
            std::erase_if(*some, [this](const Item& one) { return is_taken(one.ino, one.at); });
        std::set<InodeId> edits = lost_.edited;
        std::erase_if(edits, [this](InodeId ino) {
            return lost_.made.contains(ino) || is_taken(ino, {}) || outdated_.contains(ino);
        });
        edit_before_naming(moves_, edits);
        edit_before_naming(makes_, edits);
        for (const Item& item : removals_) {
            if (!item.is_directory) remove(item);
        }
        remove_directories(false);
        arrange();
        for (const Item& item : makes_) {
            if (!item.is_directory) give_name(item);
        }
        for (InodeId ino : edits) edit(ino);
        remove_directories(true);
        return std::move(items_);
    }

private:
    bool is_taken(InodeId ino, const Name& name) const {
        return taken_.items.contains({ino, name});
    }
    InodeId at(const Name& name) const {
        if (const auto planned = planned_.find(name); planned != planned_.end())
            return planned->second;
        const bool is_new = lost_.made.contains(name.dir) && !taken_.copies.contains(name.dir);
        return is_new ? InodeId{} : find_(name);
    }
    const char* obstacle(const Item& item) const {
        const InodeId dir = item.at.dir;
        if (lost_.made.contains(dir) ? !placed_.contains(dir) : since_.gone.contains(dir))
            return "its directory is not there";
        if (since_.gone.contains(item.ino)) return "it was removed there";
        if (outdated_.contains(item.ino)) return "the change to the file itself is in conflict";
        const InodeId holder = at(item.at);
        if (!holder) return nullptr;
        const auto old = lost_.removed.find(item.at);
        if (old == lost_.removed.end() || old->second != holder)
            return "another file has that name there";
        return since_.edited.contains(item.ino) ? "it was changed there"
                                                : "the previous file of that name has to stay";
    }
    void note(Item item, const char* conflict) {
        item.conflict = conflict ? conflict : "";
        if (!conflict && item.kind == Item::move) planned_[item.now] = item.displaces;
        if (!conflict && item.kind != Item::edit)
            planned_[item.at] = item.kind == Item::remove ? InodeId{} : item.ino;
        items_.push_back(std::move(item));
    }

    // A name that an inode has lost and one that it has got are a move.
    void sort_out() {
        std::multimap<InodeId, Name> old_names;
        std::map<Name, InodeId> removed = lost_.removed, added;
        std::vector<std::pair<Name, InodeId>> in_order;
        for (const auto& [name, ino] : lost_.added) {
            if (!added.emplace(name, ino).second) continue;
            const auto same = removed.find(name);
            same != removed.end() && same->second == ino ? void(removed.erase(same))
                                                         : in_order.push_back({name, ino});
        }
        for (const auto& [name, ino] : removed) old_names.emplace(ino, name);
        for (const auto& [name, ino] : in_order) {
            Item item{lost_.made.contains(ino) ? Item::make : Item::link,
                      ino,
                      lost_.directories.contains(ino),
                      name};
            if (const auto old = old_names.extract(ino))
                item.kind = Item::move, item.now = item.from = old.mapped();
            (item.kind == Item::move ? moves_ : makes_).push_back(item);
        }
        for (const auto& [ino, name] : old_names) {
            removals_.push_back({Item::remove, ino, lost_.directories.contains(ino), name});
            if (lost_.directories.contains(ino)) removed_directories_[ino] = name;
        }
    }

    // An earlier run may have stopped inside a cycle, and left an inode at the cycle's first name.
    void find_displaced() {
        std::map<Name, Name> came_from;
        for (const Item& item : moves_) {
            if (is_taken(item.ino, item.at)) came_from[item.at] = item.from;
        }
        for (Item& item : moves_) {
            if (is_taken(item.ino, item.at)) continue;
            Name name = item.from;
            while (came_from.contains(name)) name = came_from.at(name);
            if (name != item.from && at(name) == item.ino) item.now = name;
        }
    }

    // A deleted directory keeps its contents if it lacks a replacement, or was renamed there.
    const char* reason_to_stay(Name name) const {
        if (pinned_.contains(name)) return kPinned;
        while (removed_directories_.contains(name.dir)) {
            const InodeId dir = name.dir;
            name = removed_directories_.at(dir);
            if (at(name) != dir) return "a directory above it was renamed there";
            if (pinned_.contains(name)) return "a directory above it cannot be replaced";
        }
        return nullptr;
    }

    void remove(const Item& item) {
        if (at(item.at) == item.ino) {
            note(item,
                 since_.edited.contains(item.ino) ? "it was changed there"
                                                  : reason_to_stay(item.at));
        } else if (!since_.gone.contains(item.ino)) {
            note(item, kNameGone);
        }
    }

    void give_name(Item item) {
        if (at(item.at) == item.ino) return;
        if (item.kind == Item::make && placed_.contains(item.ino)) item.kind = Item::link;
        const char* why = obstacle(item);
        if (!why) placed_.insert(item.ino);
        note(item, why);
    }

    bool can_leave(const Item& move) const {
        return at(move.now) == move.ino && !pinned_.contains(move.from) &&
               !outdated_.contains(move.ino);
    }

    // Moves that wait only for each other's names.
    void exchange_cycles(const std::vector<Item>& open) {
        std::map<Name, const Item*> leaving;
        for (const Item& item : open) {
            if (item.kind == Item::move && can_leave(item)) leaving[item.now] = &item;
        }
        while (!leaving.empty()) {
            const Name first = leaving.begin()->first;
            std::vector<Item> cycle;
            for (auto next = leaving.extract(first); next; next = leaving.extract(cycle.back().at))
                cycle.push_back(*next.mapped());
            if (cycle.back().at != first) continue;
            for (size_t i = 0; i < cycle.size(); ++i) {
                cycle[i].now = first;
                if (i + 1 < cycle.size()) cycle[i].displaces = cycle[i + 1].ino;
                note(cycle[i], nullptr);
            }
        }
    }

    // Moves and new directories: one may free a name for another, or make its place.
    void arrange() {
        std::vector<Item> open;
        std::ranges::copy_if(makes_, std::back_inserter(open), &Item::is_directory);
        open.insert(open.end(), moves_.begin(), moves_.end());
        for (size_t left = open.size() + 1; open.size() < std::exchange(left, open.size());) {
            std::erase_if(open, [this](const Item& item) {
                const bool moves = item.kind == Item::move;
                if (moves && !can_leave(item)) return false;
                if (obstacle(item)) return false;
                moves ? note(item, nullptr) : give_name(item);
                return true;
            });
        }
        exchange_cycles(open);
        for (const Item& item : open) {
            if (at(item.at) == item.ino) continue;
            const char* why = obstacle(item);
            if (!why)
                why = item.kind == Item::move && at(item.now) == item.ino ? kPinned : kNameGone;
            note(item, why);
        }
    }

    void edit(InodeId ino) {
        note({Item::edit, ino, lost_.directories.contains(ino)},
             since_.gone.contains(ino)     ? "it was removed there"
             : since_.edited.contains(ino) ? "it was changed there too"
                                           : nullptr);
    }

    // Programs publish a finished file by renaming or linking it. Other contents must not appear
    // under that name, or replace the file that has it.
    void edit_before_naming(const std::vector<Item>& namings, std::set<InodeId>& edits) {
        for (const Item& naming : namings) {
            if (naming.is_directory || edits.erase(naming.ino) == 0) continue;
            edit(naming.ino);
            items_.back().precedes_naming = true;
            if (!items_.back().conflict.empty()) outdated_.insert(naming.ino);
        }
    }

    // The deepest first. One that keeps a name keeps all above it. Those that can go before the
    // moves do: their names may be given again.
    void remove_directories(bool after_moves) {
        std::set<InodeId> kept, removed;
        if (!after_moves) {
            for (const Item& item : moves_) kept.insert(item.from.dir);
        }
        for (const auto& [name, ino] : since_.added) kept.insert(name.dir);
        for (const Item& item : items_) {
            if (!item.conflict.empty())
                kept.insert(item.kind == Item::move ? item.from.dir : item.at.dir);
        }
        std::multimap<InodeId, const Item*> inside;
        std::set<InodeId> going;
        for (const Item& item : removals_) {
            if (item.is_directory) inside.emplace(item.at.dir, &item), going.insert(item.ino);
        }
        std::vector<const Item*> order;
        for (const auto& [dir, item] : inside) {
            if (!going.contains(dir)) order.push_back(item);
        }
        for (size_t i = 0; i < order.size(); ++i) {
            for (auto [one, end] = inside.equal_range(order[i]->ino); one != end; ++one)
                order.push_back(one->second);
        }
        for (auto one = order.rbegin(); one != order.rend(); ++one) {
            const Item& item = **one;
            const bool is_kept = kept.contains(item.ino) && at(item.at) == item.ino;
            if (!is_kept) {
                remove(item);
                removed.insert(item.ino);
            } else if (after_moves) {
                note(item, "it is not empty there");
            }
            if (at(item.at) == item.ino) kept.insert(item.at.dir);
        }
        std::erase_if(removals_, [&](const Item& item) { return removed.contains(item.ino); });
    }

    const Changes &lost_, &since_;
    const Taken& taken_;
    const std::set<Name>& pinned_;  // they stay as they are
    const std::function<InodeId(const Name&)>& find_;
    std::set<InodeId> outdated_;  // files that do not get their edit
    std::vector<Item> removals_, makes_, moves_, items_;
    std::map<Name, InodeId> planned_;
    std::map<InodeId, Name> removed_directories_;
    std::set<InodeId> placed_;
};

}  // namespace

void Changes::add(const wire::MirrorPageT& page) {
    for (const auto& inode : page.inodes) {
        if (!inode->attr) continue;
        const InodeId ino{inode->attr->ino};
        if (S_ISDIR(inode->attr->mode)) directories.insert(ino);
        if (inode->attr->nlink == 0) gone.insert(ino);
        if (inode->is_new) made.insert(ino);
        if (inode->is_edited) edited.insert(ino);
    }
    for (const auto& xattr : page.xattrs) edited.emplace(xattr->ino);
    for (const auto& piece : page.pieces) edited.emplace(piece->ino);
    for (const auto& name : page.names) {
        const InodeId dir{name->parent};
        if (name->old_ino != 0) removed[{dir, name->old_name}] = InodeId{name->old_ino};
        if (name->ino != 0) added.push_back({{dir, name->name}, InodeId{name->ino}});
    }
}

std::vector<Item> weigh(const Changes& lost,
                        const Changes& since,
                        const Taken& taken,
                        const std::function<InodeId(const Name&)>& find,
                        const std::set<InodeId>& failed_edits) {
    // A name that both sites have is not freed in vain, and does not pass from or to a file
    // that the serving site has changed.
    std::set<Name> pinned;
    for (const auto& [name, ino] : lost.added) {
        const auto old = lost.removed.find(name);
        if (old == lost.removed.end()) continue;
        const bool is_rewritten = since.edited.contains(ino) && !lost.directories.contains(ino);
        if (is_rewritten || since.edited.contains(old->second)) pinned.insert(name);
    }
    std::map<Name, InodeId> found;
    const std::function<InodeId(const Name&)> find_once = [&](const Name& name) {
        const auto [at, is_new] = found.try_emplace(name);
        return is_new ? at->second = find(name) : at->second;
    };
    for (;;) {
        std::vector<Item> items =
            Scales(lost, since, taken, pinned, find_once, failed_edits).weigh();
        std::map<Name, Name> freed;  // and the name that is given instead
        for (const Item& item : items) {
            if (item.conflict.empty() && item.kind == Item::move) freed[item.from] = item.at;
            if (item.conflict.empty() && item.kind == Item::remove) freed[item.at] = item.at;
        }
        const size_t before = pinned.size();
        for (const Item& item : items) {
            if (item.conflict.empty()) continue;
            for (Name name = item.at; freed.contains(name) && pinned.insert(name).second;)
                name = freed.at(name);
            // A directory would be emptied for this item, even though its name stays in use.
            const auto old = lost.removed.find(item.at);
            if (item.kind != Item::remove && old != lost.removed.end() &&
                lost.directories.contains(old->second))
                pinned.insert(item.at);
        }
        if (pinned.size() == before) return items;
    }
}

std::vector<Item> join_replacements(std::vector<Item> items) {
    const auto names_a_file = [](const Item& item) {
        return item.kind != Item::remove && item.kind != Item::edit && !item.is_directory;
    };
    std::set<Name> targets;
    for (const Item& item : items) {
        if (names_a_file(item)) targets.insert(item.at);
    }
    std::map<Name, Item> removals;
    std::vector<Item> joined;
    for (Item& item : items) {
        if (item.kind == Item::remove && !item.is_directory && item.conflict.empty() &&
            targets.contains(item.at)) {
            item.is_replaced = true;
            removals.emplace(item.at, item);
            continue;
        }
        joined.push_back(item);
        if (!names_a_file(item) || !removals.contains(item.at)) continue;
        joined.back().replaces = removals.at(item.at).ino;
        joined.push_back(removals.at(item.at));
    }
    return joined;
}

}  // namespace lumeofs::mirror
