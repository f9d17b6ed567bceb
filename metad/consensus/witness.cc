// SPDX-License-Identifier: Apache-2.0
#include "metad/consensus/witness.h"

#include <algorithm>
#include <utility>

#include "common/base/checksum.h"
#include "common/base/log.h"
#include "metad/consensus/log_queue.h"

namespace lumeofs::consensus {
namespace {

constexpr size_t kNumbers = 7;  // of 8 bytes, for each node; a checksum follows them all
constexpr uint64_t kWitnessBytesMax = 64 * 1024;

void remember(Witness& known, const Witness& now) {
    if (known.disk != now.disk) {
        known = now;
        return;
    }
    if (now.life.high > known.life.high) known.life = now.life;
    known.term = std::max(known.term, now.term);
    known.entry = std::max(known.entry, now.entry);
}

}  // namespace

bool went_back(const Witness& start, const Witness& remembered) {
    if (start.disk != remembered.disk || start.life == remembered.life) return false;
    return start.life.high <= remembered.life.high || start.term < remembered.term ||
           start.entry < remembered.entry;
}

Witness no_life_after(const Uuid& disk) { return {disk, {UINT64_MAX, 0}, {}, {}}; }

Witnesses load_witnesses(FileSystem& fs, const std::string& path) {
    const Result<bool> there = fs.exists(path);
    if (!there || !*there) return {};
    const Result<Bytes> bytes = read_file(fs, path, kWitnessBytesMax);
    const size_t size = bytes ? bytes->size() : 0;
    if (size < 8 || (size - 8) % (kNumbers * 8) != 0 ||
        checksum({bytes->data(), size - 8}) != get_le<uint64_t>(bytes->data() + size - 8)) {
        LFS_LOG(warn, "{} is damaged: what it says of the other metads' disks is forgotten", path);
        return {};
    }
    Witnesses witnesses;
    for (size_t at = 0; at + 8 < size; at += kNumbers * 8) {
        uint64_t n[kNumbers];
        for (size_t i = 0; i < kNumbers; ++i) n[i] = get_le<uint64_t>(bytes->data() + at + 8 * i);
        witnesses[NodeId{n[0]}] = {{n[1], n[2]}, {n[3], n[4]}, Term{n[5]}, LogIndex{n[6]}};
    }
    return witnesses;
}

Status save_witnesses(FileSystem& fs, const std::string& path, const Witnesses& witnesses) {
    Bytes bytes;
    const auto append = [&bytes](uint64_t number) {
        bytes.resize(bytes.size() + 8);
        put_le<uint64_t>(bytes.data() + bytes.size() - 8, number);
    };
    for (const auto& [node, witness] : witnesses) {
        for (uint64_t number : {node.value,
                                witness.disk.high,
                                witness.disk.low,
                                witness.life.high,
                                witness.life.low,
                                witness.term.value,
                                witness.entry.value}) {
            append(number);
        }
    }
    append(checksum(bytes));
    return replace_file(fs, path, bytes);
}

OtherDisks::OtherDisks(FileSystem& fs, std::string path)
    : fs_(fs), path_(std::move(path)), known_(load_witnesses(fs, path_)), saved_(known_) {}

const Witness* OtherDisks::find(NodeId node) const {
    const auto found = known_.find(node);
    return found == known_.end() ? nullptr : &found->second;
}

Witnesses OtherDisks::members(const raft::Membership& membership) const {
    Witnesses found;
    for (const auto& [node, witness] : known_) {
        const raft::Member* member = membership.find(node);
        if (member != nullptr && member->disk == witness.disk) found[node] = witness;
    }
    return found;
}

bool OtherDisks::believes(NodeId node, const Witness& said) {
    const Witness* known = find(node);
    if (known == nullptr || known->disk != said.disk || said.life.high <= known->life.high) {
        return true;
    }
    return std::exchange(new_lives_[node], said.life) == said.life;
}

void OtherDisks::learn(NodeId node,
                       const Witness& start,
                       LogIndex stable,
                       const std::vector<raft::Message>& messages,
                       Term term) {
    Witness now = start;
    now.entry = {};  // the end of its log may never have been committed
    using Type = raft::MessageType;
    for (const raft::Message& message : messages) {
        // A term that somebody would stand for binds nobody.
        if (message.type == Type::pre_vote_request || message.type == Type::pre_vote_response) {
            continue;
        }
        now.term = std::max(now.term, message.term);
        if (message.type == Type::append_request && message.term >= leader_stable_.first) {
            leader_stable_ = {message.term, stable};
        }
    }
    now.term = std::min(now.term, term);
    remember(known_[node], now);
}

void OtherDisks::learn_from(const Witnesses& others, const raft::NodeStatus& core) {
    for (auto [node, said] : others) {
        const raft::Member* member = core.membership.find(node);
        if (node == core.id || member == nullptr || member->disk != said.disk) continue;
        said.term = std::min(said.term, core.term);
        said.entry = std::min(said.entry, core.commit);
        if (believes(node, said)) remember(known_[node], said);
    }
}

void OtherDisks::learn_entries(const raft::NodeStatus& core) {
    const auto note = [&](NodeId node, LogIndex upto) {
        const raft::Member* member = core.membership.find(node);
        const auto known = known_.find(node);
        if (member == nullptr || known == known_.end() || known->second.disk != member->disk) {
            return;
        }
        known->second.entry = std::max(known->second.entry, std::min(upto, core.commit));
    };
    for (const raft::FollowerStatus& follower : core.followers) note(follower.id, follower.match);
    if (core.role != raft::Role::leader && core.leader && leader_stable_.first == core.term) {
        note(core.leader, leader_stable_.second);
    }
}

void OtherDisks::save(Nanos now, LogQueue& queue) {
    if (queue.is_saving_witnesses) return;
    const bool later = now - saved_at_ < kRememberEvery;
    const bool same = std::equal(known_.begin(),
                                 known_.end(),
                                 saved_.begin(),
                                 saved_.end(),
                                 [later](const auto& a, const auto& b) {
                                     Witness was = b.second;
                                     if (later) was.term = a.second.term;
                                     if (later) was.entry = a.second.entry;
                                     return a.first == b.first && a.second == was;
                                 });
    if (same) return;
    saved_at_ = now;
    saved_ = known_;
    queue.is_saving_witnesses = true;
    const auto status = std::make_shared<Status>();
    queue.files.queue().write({[&fs = fs_, path = path_, known = known_, status] {
        *status = save_witnesses(fs, path, known);
        return Status();  // a failure must not stop the log
    }});
    queue.files.queue().when_written([&queue, status] {
        queue.is_saving_witnesses = false;
        if (!status->is_ok())
            LFS_LOG(warn, "what is known of other disks is not saved: {}", status->to_string());
    });
}

}  // namespace lumeofs::consensus
