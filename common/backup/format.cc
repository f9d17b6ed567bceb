// SPDX-License-Identifier: Apache-2.0
#include "common/backup/format.h"

#include <fmt/format.h>
#include <zstd.h>

#include <utility>

#include "common/base/checksum.h"

namespace lumeofs::backup {
namespace {

constexpr std::string_view kMagic = "LFSBACK\n";
constexpr size_t kSizesBytes = 8, kSumBytes = 8;
constexpr int kLevel = 1;

// THE ORDER of the head's fields behind the revision, for writing and for reading.
template <typename AnyHead, typename Visit>
void each_field(AnyHead& head, Visit visit) {
    const auto all = [&visit](auto&... fields) { (visit(fields), ...); };
    all(head.kind, head.cluster_high, head.cluster_low, head.generation, head.database_revision);
    all(head.node.value, head.term.value, head.taken_at);
    for (auto* at : {&head.at, &head.from}) all(at->index, at->reign, at->last_command, at->time);
    all(head.inodes);
}

template <typename T>
void append_number(Bytes* to, T value) {
    to->resize(to->size() + sizeof value);
    put_le(to->data() + to->size() - sizeof value, value);
}

Status damaged_before(uint64_t offset) {
    return Status(Errc::corrupt, fmt::format("it is damaged before byte {}", offset));
}

}  // namespace

std::string Head::cluster() const {
    return fmt::format("{:016x}{:016x}", cluster_high, cluster_low);
}

Bytes Encoder::sealed(Bytes bytes) {
    chain_ = checksum_seeded(bytes, chain_);
    append_number(&bytes, chain_);
    return bytes;
}

Bytes Encoder::head(const Head& head) {
    Bytes out(kMagic.begin(), kMagic.end());
    append_number(&out, kRevision);
    each_field(head, [&out](auto field) { append_number(&out, field); });
    LFS_ASSERT(out.size() + kSumBytes == kHeadBytes);
    return sealed(std::move(out));
}

Bytes Encoder::piece(View bytes) {
    LFS_ASSERT(!bytes.empty() && bytes.size() <= kPieceBytesMax);
    Bytes out(kSizesBytes + ZSTD_compressBound(bytes.size()));
    const size_t packed = ZSTD_compress(
        out.data() + kSizesBytes, out.size() - kSizesBytes, bytes.data(), bytes.size(), kLevel);
    LFS_ASSERT(ZSTD_isError(packed) == 0);
    put_le(out.data(), static_cast<uint32_t>(bytes.size()));
    put_le(out.data() + 4, static_cast<uint32_t>(packed));
    out.resize(kSizesBytes + packed);
    return sealed(std::move(out));
}

Bytes Encoder::tail() { return sealed(Bytes(kSizesBytes)); }

Status Decoder::append(size_t count, Bytes* to) {
    to->resize(to->size() + count);
    LFS_ASSIGN(const size_t got, read_(offset_, MutableView(*to).last(count)));
    offset_ += got;
    if (got == count) return {};
    return Status(Errc::corrupt, fmt::format("it is truncated at byte {}", offset_));
}

Status Decoder::check_sum(View bytes) {
    chain_ = checksum_seeded(bytes.first(bytes.size() - kSumBytes), chain_);
    const bool fits = chain_ == get_le<uint64_t>(bytes.last(kSumBytes).data());
    return fits ? Status() : damaged_before(offset_);
}

Result<Head> Decoder::head() {
    Bytes bytes;
    LFS_TRY(append(kMagic.size() + sizeof kRevision, &bytes));
    if (!as_text(bytes).starts_with(kMagic))
        return Status(Errc::corrupt, "it is not a LumeoFS backup");
    if (const auto found = get_le<uint32_t>(bytes.data() + kMagic.size()); found != kRevision) {
        return Status(Errc::config,
                      fmt::format("it has format revision {}, this program knows {}: it is "
                                  "damaged, or needs the release that has written it",
                                  found,
                                  kRevision));
    }
    size_t at = bytes.size();
    LFS_TRY(append(kHeadBytes - at, &bytes));
    LFS_TRY(check_sum(bytes));
    Head head;
    each_field(head, [&]<typename T>(T& field) {
        field = get_le<T>(bytes.data() + std::exchange(at, at + sizeof field));
    });
    if (head.kind != Kind::full && head.kind != Kind::log) return damaged_before(offset_);
    return head;
}

Result<Bytes> Decoder::piece() {
    Bytes bytes;
    LFS_TRY(append(kSizesBytes, &bytes));
    const size_t size = get_le<uint32_t>(bytes.data()), packed = get_le<uint32_t>(bytes.data() + 4);
    if (size > kPieceBytesMax || packed > (size == 0 ? 0 : ZSTD_compressBound(size)))
        return damaged_before(offset_);
    LFS_TRY(append(packed + kSumBytes, &bytes));
    LFS_TRY(check_sum(bytes));
    Bytes out(size);
    if (size != 0) {
        if (ZSTD_decompress(out.data(), size, bytes.data() + kSizesBytes, packed) != size)
            return damaged_before(offset_);
        return out;
    }
    LFS_ASSIGN(const size_t more, read_(offset_, bytes));
    if (more == 0) return out;
    return Status(Errc::corrupt, fmt::format("unexpected data after its end at byte {}", offset_));
}

void append_command(View command, Bytes* piece) {
    append_number(piece, static_cast<uint32_t>(command.size()));
    piece->insert(piece->end(), command.begin(), command.end());
}

Result<std::vector<View>> commands_in(View piece) {
    std::vector<View> commands;
    while (!piece.empty()) {
        if (piece.size() < 4 || get_le<uint32_t>(piece.data()) > piece.size() - 4)
            return Status(Errc::corrupt, "a command goes beyond the end of its piece");
        commands.push_back(piece.subspan(4, get_le<uint32_t>(piece.data())));
        piece = piece.subspan(4 + commands.back().size());
    }
    return commands;
}

}  // namespace lumeofs::backup
