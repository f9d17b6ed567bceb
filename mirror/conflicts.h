// SPDX-License-Identifier: Apache-2.0
// After a forced promotion: which changes of the site that was replaced can go to the one that
// serves, and which are in conflict with changes there. The common cut decides, no clock does.
//
// Nothing that the serving site has changed since that cut is changed. Inodes are known by their
// numbers, which are the same at both sites, and never the same for two that were made apart (M5).
// Pure.
#pragma once

#include <functional>
#include <map>
#include <set>

#include "common/base/ids.h"
#include "common/wire/mirror.h"

namespace lumeofs::mirror {

struct Name {
    InodeId dir;
    std::string name;
    auto operator<=>(const Name&) const = default;
};

// Of one site, since the common cut.
struct Changes {
    void add(const wire::MirrorPageT& page);

    std::set<InodeId> made, gone, edited, directories;
    std::map<Name, InodeId> removed;
    std::vector<std::pair<Name, InodeId>> added;  // a new directory before what is in it
};

struct Item {
    enum Kind { remove, make, move, link, edit } kind;
    InodeId ino;
    bool is_directory = false;
    Name at = {};               // the name that goes or comes
    Name from = {};             // of a move
    std::string conflict = {};  // why it cannot be done; "": it can
    // Moves that form a cycle are exchanges, each of which displaces the next inode of the cycle.
    Name now = {};  // of a move: where the inode is at its turn. For the last one, that is `at`
    InodeId displaces = {};
    bool precedes_naming = false;  // an edit without which its file gets no new name
    InodeId replaces = {};         // the file that loses `at` in the same rename
    bool is_replaced = false;      // that file's removal, which only reports the outcome
};

// Changes that the serving site has got already. They are not weighed again, whatever came since.
struct Taken {
    std::set<std::pair<InodeId, Name>> items;  // by `ino` and `at`
    std::map<InodeId, InodeId> copies;         // there, of inodes that only the other site had
};

// In the order in which they are to be done. `find`: the inode that has this name at the serving
// site, a copy by the number of its original; 0: none has. `failed_edits`: files whose edit was
// tried and is left out. Edits that precede a naming come first; if one fails, weigh again.
std::vector<Item> weigh(const Changes& lost,
                        const Changes& since,
                        const Taken& taken,
                        const std::function<InodeId(const Name&)>& find,
                        const std::set<InodeId>& failed_edits = {});

// Joins a file's removal to the item that reuses its name, so that both fail together.
std::vector<Item> join_replacements(std::vector<Item> items);

}  // namespace lumeofs::mirror
