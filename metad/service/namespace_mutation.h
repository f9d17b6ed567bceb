// SPDX-License-Identifier: Apache-2.0
// The phases and the state of one mutation in NamespaceService.
//
//   admit -> claim -> recall -> validate -> propose -> complete -> notify -> answer
//            |------------- its inodes are blocked -----------|
//
// A refusal skips to `answer`. If the names or leases have changed meanwhile, or the mutation must
// wait for something other than a recall, it goes through `restart` back to `admit`. A batch that
// is not a replay goes from `admit` to `propose`, because its session holds all leases.
// single-thread: the metad loop.
#pragma once

#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "common/wire/codec.h"
#include "common/wire/permission_lease.h"
#include "metad/sessions/gates.h"

namespace lumeofs::metad {

enum class MutationPhase : uint8_t {
    admit,     // answer a repeat, check permissions, and find the inodes
    claim,     // recall file leases, one inode after the other
    recall,    // recall read leases, all at once
    validate,  // check again what may have changed during the recalls
    propose,   // place new chunks, and append the command to the log
    complete,  // it is applied: update the leases
    notify,    // tell other sessions about moved and removed directories
    answer,
    restart,
    abandon,    // leadership was lost: answer, but unblock nothing, as the command may still commit
    suspended,  // a callback continues the mutation, or it is over
};

constexpr bool releases_inodes(MutationPhase phase) {
    return phase == MutationPhase::notify || phase == MutationPhase::answer ||
           phase == MutationPhase::restart;
}

enum class RestartAfter : uint8_t {
    nothing,
    data_settled,  // of RunningMutation::unsettled
    gate,
    mirror_cut,
    loans,  // of the `lent_account` of RunningMutation::reply
};

// A reply that is decoded at most once, and encoded again only if it was edited.
class MutationReply {
public:
    MutationReply() = default;
    // Requires: this process has encoded it.
    explicit MutationReply(Bytes bytes) : bytes_(std::move(bytes)) {}
    explicit MutationReply(const Status& error) : bytes_(error_reply(error.code(), error.text())) {}
    explicit MutationReply(wire::MetaReplyT message)
        : message_(std::move(message)), is_edited_(true) {}

    Errc code() const {
        return static_cast<Errc>(
            message_ ? message_->errc
                     : flatbuffers::GetRoot<wire::MetaReply>(bytes_.data())->errc());
    }
    // Both are null if the reply exceeds the decoder's limits.
    const wire::MetaReplyT* read() { return decoded(); }
    wire::MetaReplyT* edit() {
        wire::MetaReplyT* message = decoded();
        is_edited_ = message != nullptr;
        return message;
    }
    // Later changes need another call of edit().
    const Bytes& bytes() {
        if (message_ && is_edited_) bytes_ = encoded(*message_);
        is_edited_ = false;
        return bytes_;
    }

private:
    wire::MetaReplyT* decoded() {
        if (message_) return &*message_;
        auto message = wire::decode<wire::MetaReply>(bytes_);
        return message ? &message_.emplace(std::move(*message)) : nullptr;
    }

    Bytes bytes_;
    std::optional<wire::MetaReplyT> message_;
    bool is_edited_ = false;
};

struct RunningMutation {
    wire::MutationT mutation;
    SessionId session;
    std::vector<InodeId> targets;  // leases to recall; blocked up to `claimed`
    size_t claimed = 0;
    InodeId source;  // as in wire::Footprint
    bool takes_all_leases = false;
    std::vector<InodeId> touched;      // all inodes that it changes: read leases to recall
    std::vector<InodeId> directories;  // that it moves or removes: others are told afterwards
    bool readers_blocked = false;
    std::vector<InodeId> derived_leases;  // blocked together with those
    bool is_repeat = false;
    bool is_preloaded = false;
    bool replays = false;  // `mutation.op` is a copy of the first operation of its batch
    size_t recalling = 0;  // of `touched`, not answered yet
    int attempts = 0;
    Gates::GatePtr gate;
    std::function<void(const wire::MetaReplyT&)> own;  // of a mutation without a session
    std::function<Status()> own_check;
    Trace trace;
    RestartAfter restart_after = RestartAfter::nothing;
    InodeId unsettled;
    MutationReply reply;      // from `complete` or a refusal on
    bool is_applied = false;  // without an error
    bool may_cut = false;     // as in wire::Footprint

    // Both return the phase to continue with.
    MutationPhase refuse(const Status& why) {
        reply = MutationReply(why);
        return MutationPhase::answer;
    }
    MutationPhase restart(RestartAfter event) {
        restart_after = event;
        return MutationPhase::restart;
    }
};

}  // namespace lumeofs::metad
