// SPDX-License-Identifier: Apache-2.0
// ListingPrefetch: fetches listings that no program has asked for, to save one request per name
// or per directory.
//
// Within a directory, repeated lookups that miss the cache start a listing, with attributes if the
// names exist. It stays one page ahead of the hits. In a tree, a program that enters one cold
// subdirectory after another gets the first pages of the next ones, in depth-first order.
// Both spend *credit* that the program's own calls earn, which bounds the cost of a wrong guess.
//
// Only directories under our read lease are listed, and the leader recalls nothing for it (N16).
// single-thread: the loop.
#pragma once

#include <unordered_map>
#include <vector>

#include "client/names/known_names.h"

namespace lumeofs::client {

class ListingPrefetch {
public:
    enum class Miss : uint8_t { absent_name, existing_name, only_attributes };

    explicit ListingPrefetch(KnownNames& names) : names_(names) {}

    void on_hit(const Caller& caller, InodeId dir);
    // After the leader's answer.
    void on_miss(const Caller& caller, InodeId dir, Miss miss, InodeId found = {});
    void on_listing(const Caller& caller, InodeId dir, bool was_cached);  // of the first page

    bool is_fetching(InodeId dir) const;
    void after_fetch(InodeId dir, Task then);  // requires is_fetching()
    void tick();

private:
    static constexpr int64_t kEntryCreditMax = 2048;

    struct Directory {
        uint32_t misses = 0;
        int64_t credit = kEntryCreditMax;  // in entries
        int64_t ahead = 0;                 // entries fetched, less the hits since
        uint64_t cookie = 0;               // where attributes continue; 0: not in progress
        InodeId last_missed;
        bool entered = false;
        bool fetching = false;
        uint32_t idle_ticks = 0;
        std::vector<Task> waiting;
    };

    bool may_fetch(const Caller& caller, InodeId dir) const;
    void earn(Directory& directory, int64_t entries);
    bool is_solvent() const;
    void fetch_next(const Caller& caller, InodeId dir, bool plus);
    void fetch(const Caller& caller, InodeId dir, uint64_t cookie, bool plus, InodeId origin);
    void enter(const Caller& caller, InodeId dir);
    void look_ahead(const Caller& caller, InodeId origin);
    InodeId next_in_tree(InodeId dir) const;

    KnownNames& names_;
    std::unordered_map<InodeId, Directory> directories_;
    size_t tree_credit_ = 0;  // in directories
    int64_t debt_ = 0;        // entries fetched in all directories, less those earned
    size_t in_flight_ = 0;
};

}  // namespace lumeofs::client
