// SPDX-License-Identifier: Apache-2.0
// Somebody on the path of a connection with keys, and what the two sides say meanwhile (I24).
#pragma once

#include <algorithm>

#include "common/base/prng.h"
#include "common/env/transport.h"

namespace lumeofs::rpctest {

// Each connection has frames of its own, so that one of another connection would show.
inline Frame numbered_frame(uint64_t connection, uint64_t number) {
    Prng dice(connection * 1'000 + number);
    Frame frame;
    frame.kind = FrameKind::request;
    frame.request_id = connection * 1'000 + number;
    frame.body.assign(dice.below(200), static_cast<uint8_t>(dice.next()));
    // Only TLS guards a payload on this level.
    const Bytes payload(dice.below(dice.chance(1, 16) ? 40'000 : 600),
                        static_cast<uint8_t>(number));
    frame.payload = Buffer::copy_of(payload);
    return frame;
}

inline bool is_numbered_frame(const Frame& frame, uint64_t connection, uint64_t number) {
    const Frame sent = numbered_frame(connection, number);
    return frame.request_id == sent.request_id && frame.body == sent.body &&
           std::ranges::equal(frame.payload.view(), sent.payload.view());
}

class Meddler {
public:
    explicit Meddler(uint64_t seed) : dice_(seed) {}

    // One piece in three on its way is changed. Cuts like the borders of records and hellos.
    Bytes pass(Bytes bytes) {
        const Bytes earlier = seen_.empty() ? bytes : seen_[dice_.below(seen_.size())];
        if (bytes.empty()) return bytes;
        (seen_.size() < kSeenMax ? seen_.emplace_back() : seen_[dice_.below(kSeenMax)]) = bytes;
        if (!dice_.chance(1, 3)) return bytes;
        const auto [from, to] = range_in(bytes);
        const auto first = bytes.begin() + from, last = bytes.begin() + to;
        switch (dice_.below(6)) {
            case 0: bytes[dice_.below(bytes.size())] ^= uint8_t(1 << dice_.below(8)); break;
            case 1: bytes.erase(first, last); break;
            case 2: insert(&bytes, to, Bytes(first, last)); break;
            case 3: std::rotate(first, last, bytes.end()); break;
            case 4: bytes = earlier; break;  // of this connection or another, of either way
            default: {
                const auto [begin, end] = range_in(earlier);
                insert(&bytes, from, Bytes(earlier.begin() + begin, earlier.begin() + end));
            }
        }
        return bytes;
    }

private:
    static constexpr size_t kSeenMax = 16;

    static void insert(Bytes* into, ptrdiff_t at, const Bytes& more) {
        into->insert(into->begin() + at, more.begin(), more.end());
    }
    std::pair<ptrdiff_t, ptrdiff_t> range_in(const Bytes& bytes) {
        std::vector<size_t> borders{0, bytes.size()};
        for (size_t at = bytes[0] == 'L' ? kMaxHelloBytes : 0; at + 5 < bytes.size();) {
            borders.push_back(at);
            at += 5 + size_t{bytes[at + 3]} * 256 + bytes[at + 4];
        }
        const auto pick = [&] {
            return static_cast<ptrdiff_t>(dice_.chance(2, 3) ? borders[dice_.below(borders.size())]
                                                             : dice_.below(bytes.size()));
        };
        const ptrdiff_t one = pick(), other = pick();
        return {std::min(one, other), std::max(one, other)};
    }

    Prng dice_;
    std::vector<Bytes> seen_;
};

}  // namespace lumeofs::rpctest
