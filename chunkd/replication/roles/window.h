// SPDX-License-Identifier: Apache-2.0
// Window: the writes of one primaryship, from their naming until every other copy has them. They
// are numbered from 0; those below committed() are kept only for copies that lag.
// Plain value; single-thread: the chunkd loop.
#pragma once

#include <algorithm>
#include <deque>
#include <memory>
#include <vector>

#include "chunkd/replication/copies/relay.h"
#include "chunkd/replication/roles/client_requests.h"
#include "common/base/assert.h"
#include "common/base/checksum.h"

namespace lumeofs::replication {

inline constexpr size_t kWindowRecords = 256;
inline constexpr uint64_t kWindowBytes = uint64_t{32} << 20;

struct NamedWrite {
    WriteName name;
    wire::WriteKind kind = wire::WriteKind::data;
    uint64_t offset = 0;
    uint64_t length = 0;
    Buffer data;
    std::vector<uint64_t> checksums;
    bool of_origin = false;      // whole blocks that the chunk's origin has there, too
    bool salted = false;         // of_origin, with its stored checksums and without data
    std::vector<uint32_t> lost;  // as in store::Payload
    SessionId session;
    uint64_t write_no = 0;
    uint64_t lowest_outstanding = 0;
    SessionId void_session;
    uint64_t void_write_no = 0;
    std::vector<std::shared_ptr<ClientWrite>> waiters;
    std::shared_ptr<Relay::Seals> seals;

    void set_lost(uint32_t block) {
        kind = wire::WriteKind::data;
        data = Buffer::copy_of(Bytes(kBlockSize));
        checksums = {checksum(data.view())};
        lost = {block};
    }
};

class Window {
public:
    uint64_t first() const { return first_; }
    uint64_t end() const { return first_ + writes_.size(); }
    uint64_t committed() const { return committed_; }
    bool all_committed() const { return committed_ == end(); }
    bool empty() const { return writes_.empty(); }
    bool full() const { return writes_.size() >= kWindowRecords || bytes_ >= kWindowBytes; }

    NamedWrite& at(uint64_t number) {
        LFS_ASSERT(number >= first_ && number < end());
        return writes_[static_cast<size_t>(number - first_)];
    }
    // Not committed yet; null if there is none.
    NamedWrite* find(SessionId session, uint64_t write_no) {
        for (uint64_t number = committed_; number < end(); ++number) {
            NamedWrite& one = at(number);
            if (one.session == session && one.write_no == write_no) return &one;
        }
        return nullptr;
    }
    // The number after the write of this name; 0 = it is not here.
    uint64_t after(const WriteName& name) const {
        for (size_t i = 0; i < writes_.size(); ++i) {
            if (writes_[i].name == name) return first_ + i + 1;
        }
        return 0;
    }

    void add(NamedWrite write) {
        bytes_ += write.data.size();
        writes_.push_back(std::move(write));
    }
    // A copy cannot share the blocks of this salted write.
    void add_data(uint64_t number, NamedWrite loaded) {
        NamedWrite& write = at(number);
        bytes_ += loaded.data.size();
        write.salted = false;
        write.data = std::move(loaded.data);
        write.checksums = std::move(loaded.checksums);
        write.lost = std::move(loaded.lost);
    }
    NamedWrite& commit_next() { return at(committed_++); }
    // All other copies have those below `number`.
    void forget_below(uint64_t number) {
        for (; first_ < std::min(number, committed_); ++first_) {
            bytes_ -= writes_.front().data.size();
            writes_.pop_front();
        }
    }

private:
    std::deque<NamedWrite> writes_;
    uint64_t first_ = 0;  // number of writes_.front()
    uint64_t committed_ = 0;
    uint64_t bytes_ = 0;
};

}  // namespace lumeofs::replication
