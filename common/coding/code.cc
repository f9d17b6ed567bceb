// SPDX-License-Identifier: Apache-2.0
#include "common/coding/code.h"

#include <liberasurecode/erasurecode.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <mutex>
#include <tuple>

#include "common/base/assert.h"

namespace lumeofs::coding {

namespace {

constexpr size_t kHeaderBytes = sizeof(fragment_header_t);
// The library copies its input and output. Slices of this size keep those copies in the cache.
constexpr size_t kSliceBytes = 32 << 10;

// A positive descriptor, or one of the library's errors.
int open_backend(uint32_t k, uint32_t m) {
    ec_args args = {};
    args.k = static_cast<int>(k);
    args.m = args.hd = static_cast<int>(m);
    args.w = 8;
    args.ct = CHKSUM_NONE;
    return liberasurecode_instance_create(EC_BACKEND_ISA_L_RS_CAUCHY, &args);
}

// Codes slices of one size. The library wants a header before each fragment, and shards are stored
// without one. Without checksums a header does not depend on the data, so encoding zeros once
// yields the headers for all later calls.
class SliceCoder {
public:
    // Shard number and the start of its slice.
    using Inputs = std::vector<std::pair<uint32_t, const uint8_t*>>;
    using Outputs = std::vector<std::pair<uint32_t, uint8_t*>>;

    SliceCoder(uint32_t k, uint32_t m, size_t size)
        : k_(k), size_(size), backend_(open_backend(k, m)), headers_(k + m) {
        LFS_ASSERT(backend_ > 0);
        with_encoded(std::vector<char>(k * size).data(), [this](const auto& fragment) {
            for (uint32_t i = 0; i < headers_.size(); ++i)
                std::memcpy(headers_[i].data(), fragment(i), kHeaderBytes);
        });
    }
    ~SliceCoder() { liberasurecode_instance_destroy(backend_); }
    SliceCoder(const SliceCoder&) = delete;
    SliceCoder& operator=(const SliceCoder&) = delete;

    // `inputs` are the data shards in order. `scratch` has space for K + 1 fragments.
    void encode(const Inputs& inputs, const Outputs& outputs, char* scratch) const {
        for (const auto& [number, from] : inputs)
            std::memcpy(scratch + number * size_, from, size_);
        with_encoded(scratch, [&](const auto& fragment) {
            for (const auto& [number, to] : outputs)
                std::memcpy(to, fragment(number) + kHeaderBytes, size_);
        });
    }

    // `inputs` are any K shards.
    void reconstruct(const Inputs& inputs, const Outputs& outputs, char* scratch) const {
        const size_t length = kHeaderBytes + size_;
        std::vector<char*> fragments;
        for (const auto& [number, from] : inputs) {
            std::memcpy(scratch, headers_[number].data(), kHeaderBytes);
            std::memcpy(scratch + kHeaderBytes, from, size_);
            fragments.push_back(scratch);
            scratch += length;
        }
        for (const auto& [number, to] : outputs) {
            const int error = liberasurecode_reconstruct_fragment(
                backend_, fragments.data(), int(k_), length, int(number), scratch);
            LFS_ASSERT(error == 0);
            std::memcpy(to, scratch + kHeaderBytes, size_);
        }
    }

private:
    template <typename Use>
    void with_encoded(const char* row, Use use) const {
        char** data = nullptr;
        char** parity = nullptr;
        uint64_t length = 0;
        const int error = liberasurecode_encode(backend_, row, k_ * size_, &data, &parity, &length);
        LFS_ASSERT(error == 0 && length == kHeaderBytes + size_);
        use([&](uint32_t number) { return number < k_ ? data[number] : parity[number - k_]; });
        liberasurecode_encode_cleanup(backend_, data, parity);
    }

    const uint32_t k_;
    const size_t size_;
    const int backend_;
    std::vector<std::array<char, kHeaderBytes>> headers_;
};

// Held for every call: the library searches its list of instances without a lock.
std::mutex library_mutex;

// Shards consist of 4 KiB blocks, so each K and M has at most eight slice sizes.
const SliceCoder& coder_for(uint32_t k, uint32_t m, size_t size) {
    static std::map<std::tuple<uint32_t, uint32_t, size_t>, SliceCoder> coders;
    return coders.try_emplace({k, m, size}, k, m, size).first->second;
}

}  // namespace

Status check_backend() {
    const std::lock_guard lock(library_mutex);
    const int backend = open_backend(2, 1);
    if (backend <= 0) {
        return Status(Errc::config,
                      "liberasurecode cannot load its backend isa_l_rs_cauchy, which needs "
                      "libisal.so.2: install ISA-L (on Debian: apt install libisal2)");
    }
    liberasurecode_instance_destroy(backend);
    return ok_status();
}

std::vector<Buffer> derive(const std::map<uint32_t, Buffer>& sources,
                           const std::vector<uint32_t>& wanted) {
    LFS_ASSERT(!sources.empty() && !wanted.empty());
    const auto k = static_cast<uint32_t>(sources.size());
    const uint32_t last_source = sources.rbegin()->first;
    // A parity shard does not depend on M, so the smallest M that covers all numbers will do.
    const uint32_t m = std::max({last_source, std::ranges::max(wanted), k}) + 1 - k;
    const size_t size = sources.begin()->second.size();

    SliceCoder::Inputs inputs;
    for (const auto& [number, shard] : sources) {
        LFS_ASSERT(shard.size() == size);
        inputs.emplace_back(number, shard.data());
    }
    std::vector<Buffer> made;
    SliceCoder::Outputs outputs;
    for (uint32_t number : wanted)
        outputs.emplace_back(number, made.emplace_back(Buffer::allocate(size)).mutable_data());
    Buffer scratch = Buffer::allocate((k + 1) * (kHeaderBytes + std::min(size, kSliceBytes)));
    auto* const space = reinterpret_cast<char*>(scratch.mutable_data());

    const std::lock_guard lock(library_mutex);
    for (size_t at = 0; at < size; at += kSliceBytes) {
        const size_t slice = std::min(kSliceBytes, size - at);
        const SliceCoder& coder = coder_for(k, m, slice);
        if (last_source < k) {
            coder.encode(inputs, outputs, space);
        } else {
            coder.reconstruct(inputs, outputs, space);
        }
        for (auto& input : inputs) input.second += slice;
        for (auto& output : outputs) output.second += slice;
    }
    return made;
}

}  // namespace lumeofs::coding
