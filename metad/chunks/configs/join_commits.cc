// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/configs/join_commits.h"

#include <algorithm>
#include <utility>

namespace lumeofs::metad {

void JoinCommits::report(const wire::JoinDoneT& join, Done done) {
    waiting_.push_back({join, std::move(done)});
    flush_soon();
}

void JoinCommits::flush_soon() {
    if (!waiting_.empty() && !is_committing_ && !next_.running())
        next_.start(0, [this] { flush(); });
}

void JoinCommits::flush() {
    constexpr size_t kJoinsPerCommand = 128;  // within kMaxRowsPerCommand
    std::vector<Accepted> batch;
    for (size_t left = kJoinsPerCommand; left > 0 && !waiting_.empty(); --left) {
        const Report one = std::move(waiting_.front());
        waiting_.pop_front();
        const auto row = leader_.state.chunk(ChunkId{one.join.chunk});
        if (!row) {
            answer_deleted(one);
            continue;
        }
        auto answer = ConfigService::reply_with(std::make_shared<wire::ConfigReplyT>(), one.done);
        if (!is_current(one.join, *row)) {
            configs_.tell({*row}, std::move(answer));
        } else if (configs_.in_force(*row)) {
            batch.push_back({accept(one.join, *row), std::move(answer)});
        } else {  // the others need not wait for its former members
            configs_.change({accept(one.join, *row)}, std::move(answer));
        }
    }
    if (!batch.empty()) commit(std::move(batch));
    flush_soon();
}

bool JoinCommits::is_current(const wire::JoinDoneT& join, const ChunkRow& row) const {
    const bool is_same_filling =
        row.epoch.value == join.epoch && configs_.is_running(NodeId{join.node}, join.incarnation);
    return is_same_filling && row.joiner.value == join.joiner && row.members[0].value == join.node;
}

wire::ConfigChangeT JoinCommits::accept(const wire::JoinDoneT& join, const ChunkRow& row) {
    wire::ConfigChangeT change = change_of(row);
    change.joiner = 0;
    if (join.ok) {
        chunkds_.pace.finish(row.id, join.copied_bytes, leader_.loop.now());
        change.members.push_back(join.joiner);
        change.written_off = configs_.surplus_copies(row, change.members.size());
    } else {
        chunkds_.pace.give_up(row.id);
        configs_.note_complaints(NodeId{join.node}, {join.joiner}, join.errc);
    }
    return change;
}

void JoinCommits::answer_deleted(const Report& late) {
    const std::vector<std::pair<ChunkId, Epoch>> held{
        {ChunkId{late.join.chunk}, Epoch{late.join.epoch}}};
    configs_.condemn_deleted(NodeId{late.join.joiner}, held);
    configs_.condemn_deleted(NodeId{late.join.node}, held);
    wire::ConfigReplyT reply;
    reply.unknown.push_back(late.join.chunk);
    late.done(std::move(reply));
}

void JoinCommits::commit(std::vector<Accepted> batch) {
    std::vector<wire::ConfigChangeT> changes;
    changes.reserve(batch.size());
    for (const Accepted& one : batch) changes.push_back(one.change);
    using Granted = std::vector<wire::ChunkGrantT>;
    is_committing_ = true;
    auto committed = [this, batch = std::move(batch)](const Result<Granted>& grants) {
        is_committing_ = false;
        flush_soon();
        for (const Accepted& one : batch) {
            if (!grants) {
                one.answer(grants.status());
                continue;
            }
            const auto own =
                std::ranges::find(*grants, one.change.chunk, &wire::ChunkGrantT::chunk);
            one.answer(own == grants->end() ? Granted() : Granted{*own});
        }
    };
    configs_.change(std::move(changes), std::move(committed));
}

}  // namespace lumeofs::metad
