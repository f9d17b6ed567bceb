// SPDX-License-Identifier: Apache-2.0
// LossBook: a model of the rule for lost changes (docs/GUARANTEES.md), without a look at the ledger
// of the client. It knows what calls have returned, and finally what the cluster holds.
//
// It bounds a fence from both sides:
//   must  A change that is missing in the end, and that no call could report, has fenced its
//         author from the next crash or barrier on. No act may succeed until the fence ends.
//   may   Only an author with changes since the last barrier can be fenced by a fault. A call of
//         anybody whom no such fence would bind has to succeed. Nor does an author's own fence
//         excuse a call after it has emptied the only file of which it can have lost data.
//
// single-thread: the simulation.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "client/base/types.h"

namespace lumeofs::sim {

class LossBook {
public:
    using Moment = uint64_t;  // orders events; 0 is before all
    static constexpr Moment kNever = UINT64_MAX;
    // A program that checks its calls and syncs, and so is never fenced for a loss of its own.
    static constexpr client::Author kDatabase{4, 1'002};

    enum class Act : uint8_t { none, create, remove, rename, barrier };
    enum class Cause : uint8_t { none, space, any };  // of losses

    // It has been acknowledged.
    struct Change {
        enum class Kind : uint8_t { data, append, creation, new_name, removal };
        Kind kind = Kind::data;
        client::Author author;
        InodeId ino;
        client::Location name = {};
        uint8_t byte = 0;  // data: `size` bytes of the file have this value
        uint64_t size = 0;
        Moment first = 0, last = 0;
        Moment unreportable_from = kNever;

        bool is_of_data() const { return kind == Kind::data || kind == Kind::append; }
    };
    struct Call {
        const char* name = "";
        Act act = Act::none;
        bool changes = false;
        bool may_end_fence = false;  // it removes or empties a file that may have lost data
        client::Author author = {};
        Moment began = 0, ended = 0;
        bool may_be_refused = false;
    };

    // `setbacks` counts the losses of a running client; they have no other cause than `cause`.
    LossBook(client::OnLoss policy, Cause cause, std::function<uint64_t()> setbacks)
        : policy_(policy), cause_(cause), setbacks_(std::move(setbacks)) {}

    Moment now() { return ++clock_; }
    void begin(Call* call);
    void end(Call* call, bool is_ok);
    Change& add(Change change);
    const std::deque<Change>& changes() const { return changes_; }

    // --- faults
    void crashed(bool interrupts_calls);  // without a journal that can be continued
    void endanger(Cause cause);
    uint64_t hazards();  // so many faults may have lost something
    bool may_be_lost(const Change& change) { return hazards() > 0 && change.first < last_hazard_; }

    // --- the end of fences
    void accepted(uint32_t uid);
    // The author changes one file, which it empties first, and all its names are durable at once.
    void starts_afresh(const client::Author& author) { fresh_starters_.insert(author); }
    bool may_have_lapsed(const client::Author& author, Moment from, Moment to) const;

    // "" if no act has succeeded that the loss of `change` had to stop.
    std::string check_fence(const Change& change, bool was_full) const;

private:
    struct Span {
        Moment from = 0, to = 0;
    };

    bool binds(const client::Author& fenced, const client::Author& caller) const;
    bool may_refuse(const Call& call) const;

    const client::OnLoss policy_;
    const Cause cause_;
    const std::function<uint64_t()> setbacks_;
    Moment clock_ = 0, last_hazard_ = 0;
    uint64_t setbacks_seen_ = 0, hazards_ = 0;
    std::deque<Change> changes_;
    std::vector<Call> acts_;         // that have succeeded
    std::vector<Span> settlements_;  // changes from before `from` are durable or lost by `to`
    Moment settled_ = 0;             // the latest `from`
    std::map<client::Author, Moment> last_change_;
    std::map<client::Author, Cause> suspects_;  // may be fenced
    std::set<client::Author> fresh_starters_;
    std::multimap<client::Author, Moment> fence_ends_;
    std::map<uint32_t, uint64_t> hazards_told_;  // by each user's last barrier
};

std::string name_of(const client::Author& author);

}  // namespace lumeofs::sim
