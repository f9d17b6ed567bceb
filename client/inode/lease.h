// SPDX-License-Identifier: Apache-2.0
// PURE: the lease of one inode at this client: its states, and every way from one to the next.
//
//   none       the leader grants it                       -> held
//   held       recall, close, or other chunks are needed  -> winding: all changes are flushed
//   winding    nothing is left to flush: GiveBack is sent -> none
//              the last commit is sent, and gives it back -> releasing: nothing of it counts now
//   releasing  that commit was answered                   -> none; if refused: winding again
//
// A leader may have *forgotten* a lease that is held or winding. Our changes still need it: it is
// taken again before anything else of the inode is sent. Two rules make late messages harmless:
//   - every grant has a number, and a recall names the last one sent: a grant that comes after the
//     recall that named it is void [27];
//   - a grant that was asked for before a give-back was sent is void, and nothing new is asked for
//     before the give-back was answered (requests on one link keep their order).
#pragma once

#include <algorithm>

#include "common/base/limits.h"
#include "common/wire/chunk_span.h"
#include "common/wire/messages.h"

namespace lumeofs::client {

// The other facts that decide about the next step.
struct LeaseFacts {
    bool lost = false;       // its session has ended
    bool exclusive = false;  // an operation has the file to itself
    bool wanted = false;     // operations wait for the write lease
    bool unsaved = false;    // only a commit can end it
    ChunkSpan needed = {};   // by the first of the waiting operations
};
enum class LeaseStep : uint8_t {
    fail,       // all who wait are told that the session has ended
    wait,       // what is under way asks again when it has ended
    take,       // ask the leader for the write lease
    flush,      // write changes back; the last commit gives the lease back
    give_back,  // tell the leader
    wind,       // it does not cover the next operation
    run,        // let the next operation begin
    idle,       // nobody needs it now
};

class Lease {
public:
    wire::LeaseMode mode() const { return mode_; }  // as the leader knows it
    bool held() const { return mode_ != wire::LeaseMode::none; }
    bool writes() const { return mode_ == wire::LeaseMode::write; }
    bool may_write() const { return writes() && state_ == State::held; }
    bool shared() const { return shared_; }  // others had the file open when it was granted
    ChunkSpan span() const { return span_; }
    bool partial() const { return !span_.whole(); }  // others may write the remaining chunks
    bool forgotten() const { return forgotten_; }
    bool winding() const { return state_ == State::winding; }
    bool releasing() const { return state_ == State::releasing; }
    // The leader knows that we have nothing of it.
    bool gone() const { return state_ == State::none && giving_back_ == 0; }
    // It is about to come, to go, or to come back.
    bool busy() const {
        return asking_ || forgotten_ || winding() || releasing() || giving_back_ > 0;
    }

    LeaseStep next(const LeaseFacts& facts) const {
        if (facts.lost) return LeaseStep::fail;
        if (releasing()) return LeaseStep::wait;
        // An operation that has the file to itself may wait for a flush, which needs the lease.
        if (facts.exclusive) return forgotten_ ? LeaseStep::take : LeaseStep::wait;
        if (winding() && !facts.unsaved) return LeaseStep::give_back;
        if (forgotten_) return LeaseStep::take;
        if (winding()) return LeaseStep::flush;
        if (!facts.wanted) return LeaseStep::idle;
        if (!writes()) return LeaseStep::take;
        return span_.contains(facts.needed) ? LeaseStep::run : LeaseStep::wind;
    }

    // --- from state to state
    void granted(wire::LeaseMode mode, bool shared, ChunkSpan span = {}) {
        mode_ = mode;
        shared_ = shared || !span.whole();
        span_ = span;
        forgotten_ = false;
        if (state_ == State::none) state_ = State::held;
    }
    void wind() {
        if (state_ == State::held) state_ = State::winding;
    }
    void release() { state_ = State::releasing; }
    void keep() {  // the commit that was to give it back has failed
        if (state_ == State::releasing) state_ = State::winding;
    }
    void forget() {
        keep();
        mode_ = wire::LeaseMode::none;
        forgotten_ = true;
    }
    void end() {
        state_ = State::none;
        mode_ = wire::LeaseMode::none;
        shared_ = forgotten_ = false;
        span_ = {};
    }

    // --- messages that cross
    bool may_ask() const { return !asking_ && giving_back_ == 0; }
    void ask() { asking_ = true; }
    void answered() { asking_ = false; }
    void give_back() {
        ++gave_back_;
        ++giving_back_;
    }
    void gave_back() { --giving_back_; }
    void closed() { ++gave_back_; }  // a Release gives it back, too
    void recalled(uint64_t last_grant) { void_grants_ = std::max(void_grants_, last_grant); }
    // With each request for a grant: how often it had been given back by then.
    uint64_t times_given_back() const { return gave_back_; }
    bool is_void(uint64_t grant, uint64_t times_given_back) const {
        return grant <= void_grants_ || times_given_back != gave_back_;
    }

private:
    enum class State : uint8_t { none, held, winding, releasing };

    State state_ = State::none;
    wire::LeaseMode mode_ = wire::LeaseMode::none;
    ChunkSpan span_;
    bool shared_ = false;
    bool forgotten_ = false;
    bool asking_ = false;
    uint64_t gave_back_ = 0;  // requests that gave it back, ever
    int giving_back_ = 0;     // those under way
    uint64_t void_grants_ = 0;
};

}  // namespace lumeofs::client
