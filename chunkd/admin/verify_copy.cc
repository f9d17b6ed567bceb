// SPDX-License-Identifier: Apache-2.0
#include "chunkd/admin/verify_copy.h"

#include <fmt/format.h>

#include "common/base/checksum.h"
#include "common/base/words.h"

namespace lumeofs::chunkd {
namespace {

constexpr uint64_t kPiece = uint64_t{1} << 20;
constexpr Nanos kMendPatience = 15 * kSecond;  // for the whole copy
constexpr Nanos kReadAgain = 100 * kMillisecond;

struct Reading {
    ChunkId chunk;
    uint64_t length = 0;
    std::string version;
    Nanos waits_until = 0;
    uint64_t at = 0, digest = 0;
    uint64_t bad = 0, unmended = 0;
    bool again = false;  // this piece was bad before
};

Result<std::string> version_of(store::ChunkStore& store, ChunkId chunk) {
    LFS_ASSIGN(const store::ChunkMeta meta, store.meta(chunk));
    const WriteName& last = meta.applied;
    return fmt::format(
        "{}.{}.{}.{}", meta.epoch.value, last.epoch.value, last.incarnation.value, last.sequence);
}

void read_on(Here& here, Reading reading, const ApiDone& done) {
    store::ChunkStore& store = here.driver->store();
    if (reading.at >= reading.length) {
        LFS_OR_ANSWER(const std::string version, version_of(store, reading.chunk));
        const bool comparable = version == reading.version && reading.unmended == 0;
        return done({200,
                     {{"id", reading.chunk.to_string()},
                      {"bad_blocks", reading.bad},
                      {"repaired", reading.bad - std::min(reading.bad, reading.unmended)},
                      {"version", comparable ? Json(version) : Json()},
                      {"digest", fmt::format("{:016x}", reading.digest)}}});
    }
    const uint64_t size = std::min(kPiece, reading.length - reading.at);
    const store::Access access{
        reading.chunk, reading.at, size, store::Access::Use::verify, IoPriority::background};
    const auto retry = [=, &here] {
        if (here.driver != nullptr) read_on(here, reading, done);
    };
    if (!here.driver->prepare(access, retry)) return;
    std::vector<uint32_t> bad;
    const auto blocks = store.read_from_disk(reading.chunk, reading.at, size, &bad);
    if (!blocks && bad.empty()) return done(api_error(blocks.status()));
    if (blocks) reading.digest = checksum_seeded(blocks->data.view().first(size), reading.digest);
    if (!reading.again) {
        reading.bad += bad.size();
        for (uint32_t block : bad) here.upkeep->mend({reading.chunk, block, 0});
    }
    reading.again = !bad.empty() && here.loop.now() < reading.waits_until;
    if (!reading.again) {
        reading.unmended += bad.size();
        reading.at += size;
    }
    here.loop.after(reading.again ? kReadAgain : 0, [=, &here] { read_on(here, reading, done); });
}

}  // namespace

void verify_copy(Here& here, const ApiRequest& request, const ApiDone& done) {
    const ChunkId chunk{parse_number(request.subject).value_or(0)};
    LFS_OR_ANSWER(const uint64_t length, request.number("length", kChunkSize, 0, kChunkSize));
    LFS_OR_ANSWER(const std::string version, version_of(here.driver->store(), chunk));
    read_on(here, {chunk, length, version, here.loop.now() + kMendPatience}, done);
}

}  // namespace lumeofs::chunkd
