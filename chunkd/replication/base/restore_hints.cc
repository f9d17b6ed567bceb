// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/base/restore_hints.h"

#include "chunkd/store/files/byte_codec.h"
#include "chunkd/store/types.h"

namespace lumeofs::replication {
namespace {

constexpr size_t kHintBytes = 64, kVectorEntryBytes = 24;

bool has_hints(View stored) {
    return stored.size() >= kHintBytes && (stored.size() - kHintBytes) % kVectorEntryBytes == 0;
}

}  // namespace

void RestoreHints::note_empty_write(const WriteName& name, const WriteName& previous) {
    if (previous != empty_write) same_as = previous;
    empty_write = name;
}

Bytes RestoreHints::encode_with(const VersionVector& versions) const {
    Bytes vector = versions.encode();
    if (!position.ino && empty_write.sequence == 0) return vector;
    View newest = vector;
    while (newest.size() + kHintBytes > store::kMaxVersionVectorBytes)
        newest = newest.subspan(kVectorEntryBytes);
    store::ByteWriter out;
    out.bytes(newest);
    out.put<uint64_t>(position.ino.value);
    out.put<uint64_t>(position.index);
    for (const WriteName& name : {empty_write, same_as}) {
        out.put<uint64_t>(name.epoch.value);
        out.put<uint64_t>(name.incarnation.value);
        out.put<uint64_t>(name.sequence);
    }
    return out.out();
}

RestoreHints RestoreHints::decode(View stored) {
    RestoreHints hints;
    if (!has_hints(stored)) return hints;
    store::ByteReader in(stored.last(kHintBytes));
    hints.position.ino = InodeId{in.get<uint64_t>()};
    hints.position.index = static_cast<uint32_t>(in.get<uint64_t>());
    for (WriteName* name : {&hints.empty_write, &hints.same_as}) {
        name->epoch = Epoch{in.get<uint64_t>()};
        name->incarnation = Incarnation{in.get<uint64_t>()};
        name->sequence = in.get<uint64_t>();
    }
    return hints;
}

VersionVector RestoreHints::versions_in(View stored) {
    return VersionVector::decode(
        stored.first(stored.size() - (has_hints(stored) ? kHintBytes : 0)));
}

}  // namespace lumeofs::replication
