// SPDX-License-Identifier: Apache-2.0
// A volume's database that a benchmark fills without a running metad. single-thread.
#pragma once

#include <fmt/format.h>

#include <cstdio>
#include <ctime>
#include <filesystem>

#include "common/env/posix_file_system.h"
#include "common/wire/codec.h"
#include "metad/consensus/storage.h"
#include "metad/service/metad_service.h"

namespace lumeofs::metad {

template <typename T>
T must(Result<T> result) {
    if (result) return std::move(*result);
    std::fprintf(stderr, "%s\n", result.status().to_string().c_str());
    std::exit(2);
}

inline std::string database_of(const std::string& dir, int metad = 1) {
    return fmt::format("{}/master-{}/state/metad.db", dir, metad);
}

// A group of one that keeps no log.
class Alone final : public Consensus {
public:
    explicit Alone(const std::string& dir) {
        std::filesystem::create_directories(parent_dir(database_of(dir)));
        StateMachineOptions options;
        options.path = database_of(dir);
        options.files = &fs;
        state = must(StateMachine::open(options));
    }

    template <typename Op>
    wire::MetaReplyT apply(Op op) {
        wire::CommandT command;
        command.now_ns = std::max(time(nullptr) * kSecond, state->last_now_ns() + 1);
        command.op.Set(std::move(op));
        const Bytes bytes = wire::encode<wire::Command>(command);
        const auto replies =
            must(state->apply(LogIndex{state->applied().value + 1}, {View(bytes)}));
        wire::MetaReplyT reply = must(wire::decode<wire::MetaReply>(replies[0]));
        LFS_ASSERT(reply.errc == 0);
        return reply;
    }
    template <typename Op>
    wire::MetaReplyT change(Op op, std::vector<uint64_t> members = {}) {
        if (session_ == 0) session_ = apply(wire::ApplyOpenSessionT()).session;
        wire::ApplyMutationT command;
        command.mutation = std::make_unique<wire::MutationT>();
        command.mutation->session = session_;
        command.mutation->sequence = ++sequence_;
        command.mutation->op.Set(std::move(op));
        if (!members.empty()) {
            command.placements.push_back(std::make_unique<wire::PlacementT>());
            command.placements[0]->members = std::move(members);
        }
        return apply(std::move(command));
    }
    uint64_t make(uint64_t parent, const std::string& name, uint32_t type) {
        wire::MakeT op;
        op.parent = parent;
        op.name = name;
        op.mode = type | 0755;
        return change(op).attr->ino;
    }
    void end_session() {
        wire::ApplyEndSessionT end;
        end.session = std::exchange(session_, 0);
        apply(end);
        sequence_ = 0;
        must(state->checkpoint_now());
    }

    void propose(Bytes, std::function<void(Result<Bytes>)> done) override {
        done(Status(Errc::busy));
    }
    void read_barrier(std::function<void(Status)> done) override { done({}); }
    bool is_ready_leader() const override { return true; }
    Term term() const override { return Term{1}; }
    NodeId leader() const override { return NodeId{1}; }
    std::string leader_address() const override { return ""; }
    Nanos quorum_contact() const override { return 0; }
    ConsensusStatus status() const override { return {}; }
    void on_leadership(std::function<void(bool)> changed) override { lead = std::move(changed); }

    PosixFileSystem fs;
    std::unique_ptr<StateMachine> state;
    std::function<void(bool)> lead;

private:
    uint64_t session_ = 0, sequence_ = 0;
};

// Three voters at the addresses of tests/support/lab, with empty logs behind the same state.
inline void make_cluster(const std::string& dir, LogIndex applied) {
    PosixFileSystem fs;
    raft::SnapshotDescriptor floor{applied, Term{1}, {}};
    for (uint64_t i = 1; i <= 3; ++i) {
        floor.membership.members.push_back(
            {NodeId{i}, raft::MemberRole::voter, fmt::format("10.0.1.{}:9100", i), {i, i}});
    }
    for (const raft::Member& one : floor.membership.members) {
        const std::string raft = fmt::format("{}/master-{}/raft", dir, one.id.value);
        const std::string database = database_of(dir, static_cast<int>(one.id.value));
        std::filesystem::create_directories(raft + "/log");
        if (one.id.value > 1)
            std::filesystem::copy(parent_dir(database_of(dir)), parent_dir(database));
        const consensus::Identity own{{7, 7}, one.id, one.disk, one.id.value, {1, 1}, {}, true};
        const auto log = must(consensus::LogStore::create(fs, {raft + "/log", own.log_id}, floor));
        const auto vote =
            must(consensus::HardStateStore::create(fs, raft + "/hard_state", own.log_id));
        LFS_ASSERT(vote->save({floor.term, {}}, log->synced_batch()).is_ok() &&
                   consensus::save_identity(fs, raft + "/identity", own).is_ok());
    }
}

}  // namespace lumeofs::metad
