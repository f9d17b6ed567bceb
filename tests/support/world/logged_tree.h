// SPDX-License-Identifier: Apache-2.0
// LoggedTree: a reference tree that follows the change log. Each record must fit the tree as it is
// then (C1), and afterwards the tree must equal the stored one (C2).
// single-thread: the simulation, or a test.
#pragma once

#include <dirent.h>
#include <fmt/format.h>

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "metad/namespace/state_machine.h"

namespace lumeofs::sim {

class LoggedTree {
public:
    struct Entry {
        InodeId ino;
        uint32_t type = 0;
        bool operator==(const Entry&) const = default;
    };
    using Entries = std::map<std::string, Entry>;  // by path; the root is ""

    // Nothing: the database has failed.
    static std::optional<LoggedTree> scan(metad::StateMachine& state) {
        LoggedTree tree;
        for (const auto& [path, entry] : tree.entries_) {  // a child sorts after its parent
            wire::ReadDirT op;
            op.ino = entry.ino.value;
            op.max_bytes = kMaxReaddirBytes;
            for (bool is_at_end = entry.type != DT_DIR; !is_at_end;) {
                wire::QueryT query;
                query.op.Set(wire::ReadDirT(op));
                const wire::MetaReplyT page = state.query(query);
                if (page.errc != 0) return std::nullopt;
                for (const auto& child : page.entries) {
                    tree.entries_[path + "/" + child->name] = {InodeId{child->ino}, child->type};
                    op.cookie = child->cookie;
                }
                is_at_end = page.at_end;
            }
        }
        return tree;
    }

    const Entries& entries() const { return entries_; }

    // These two say what is wrong, or give "".
    std::string apply(const metad::ChangeRow& row) {
        using wire::ChangeKind;
        const Entry subject{row.ino, row.type}, replaced{row.replaced, row.replaced_type};
        const Entry before = row.kind == ChangeKind::added     ? Entry()
                             : row.kind == ChangeKind::renamed ? replaced
                                                               : subject;
        if (!row.place || !has(*row.place, before) ||
            (row.kind == ChangeKind::renamed &&
             (!row.old_place || !has(*row.old_place, subject)))) {
            return fmt::format("record {}, {} '{}', does not fit the tree",
                               row.number,
                               wire::EnumNameChangeKind(row.kind),
                               row.place ? row.place->path : "");
        }
        if (row.kind == ChangeKind::added) entries_[row.place->path] = subject;
        if (row.kind == ChangeKind::removed) entries_.erase(row.place->path);
        if (row.kind != ChangeKind::renamed) return "";
        const Entries moved = take(row.old_place->path), displaced = take(row.place->path);
        for (const auto& [rest, entry] : moved) entries_[row.place->path + rest] = entry;
        for (const auto& [rest, entry] : row.is_exchange ? displaced : Entries())
            entries_[row.old_place->path + rest] = entry;
        return "";
    }
    std::string compare(const LoggedTree& stored) const {
        for (const auto& [path, entry] : stored.entries_) {
            if (at(path) != entry) return "the log lacks a change of " + path;
        }
        for (const auto& [path, entry] : entries_) {
            if (!stored.entries_.contains(path)) return "the log lacks the removal of " + path;
        }
        return "";
    }

private:
    Entry at(const std::string& path) const {
        const auto found = entries_.find(path);
        return found == entries_.end() ? Entry() : found->second;
    }
    bool has(const metad::ChangePlace& place, const Entry& entry) const {
        std::vector<InodeId> chain;
        for (size_t end = 0; (end = place.path.find('/', end + 1)) != std::string::npos;)
            chain.push_back(at(place.path.substr(0, end)).ino);
        return chain == place.chain && at(place.path) == entry;
    }
    // Removes a subtree, and returns it by the rest of each path.
    Entries take(const std::string& top) {
        Entries taken;
        if (auto node = entries_.extract(top)) taken[""] = node.mapped();
        for (auto it = entries_.lower_bound(top + "/");
             it != entries_.end() && it->first.starts_with(top + "/");
             it = entries_.erase(it))
            taken[it->first.substr(top.size())] = it->second;
        return taken;
    }

    Entries entries_{{"", {kRootInode, DT_DIR}}};
};

}  // namespace lumeofs::sim
