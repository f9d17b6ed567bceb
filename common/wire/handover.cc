// SPDX-License-Identifier: Apache-2.0
#include "common/wire/handover.h"

#include <flatbuffers/flatbuffers.h>

#include <string>

#include "common/base/limits.h"
#include "schema/common_packing_generated.h"
#include "schema/handover_packing_generated.h"

namespace lumeofs::wire {
namespace {

template <typename T>
Bytes pack_local(const typename T::NativeTableType& message) {
    flatbuffers::FlatBufferBuilder builder;
    builder.Finish(T::Pack(builder, &message));
    return {builder.GetBufferPointer(), builder.GetBufferPointer() + builder.GetSize()};
}

template <typename T>
Result<typename T::NativeTableType> unpack_local(View bytes, const char* what) {
    const Status malformed(Errc::corrupt, std::string(what) + " is malformed");
    if (bytes.size() >= FLATBUFFERS_MAX_BUFFER_SIZE) return Status(malformed);
    flatbuffers::Verifier verifier(bytes.data(), bytes.size(), kMaxVerifyDepth, UINT32_MAX);
    if (!verifier.VerifyBuffer<T>(nullptr)) return Status(malformed);
    typename T::NativeTableType message;
    flatbuffers::GetRoot<T>(bytes.data())->UnPackTo(&message);
    return message;
}

}  // namespace

Bytes encode_local(const SavedMountT& state) { return pack_local<SavedMount>(state); }

Bytes encode_local(const GuardMessageT& message) { return pack_local<GuardMessage>(message); }

Result<SavedMountT> decode_saved_mount(View bytes) {
    Result<SavedMountT> state = unpack_local<SavedMount>(bytes, "the mount's state");
    if (!state) return state;
    if (state->version > kSavedMountVersion)
        return Status(Errc::protocol, "the mount's state is of a newer release");
    if (!state->client) return Status(Errc::corrupt, "the mount's state is incomplete");
    return state;
}

View encode_journal_record(const JournalRecordT& record, flatbuffers::FlatBufferBuilder& builder) {
    builder.Clear();
    builder.FinishSizePrefixed(JournalRecord::Pack(builder, &record));
    return {builder.GetBufferPointer(), builder.GetSize()};
}

Result<JournalRecordT> decode_journal_record(View bytes, size_t* size) {
    const Status malformed(Errc::corrupt, "a record of the journal is malformed");
    if (bytes.size() < sizeof(flatbuffers::uoffset_t)) return Status(malformed);
    *size = sizeof(flatbuffers::uoffset_t) + size_t{flatbuffers::GetPrefixedSize(bytes.data())};
    if (*size > bytes.size() || *size >= FLATBUFFERS_MAX_BUFFER_SIZE) return Status(malformed);
    flatbuffers::Verifier verifier(bytes.data(), *size);
    if (!verifier.VerifySizePrefixedBuffer<JournalRecord>(nullptr)) return Status(malformed);
    JournalRecordT record;
    flatbuffers::GetSizePrefixedRoot<JournalRecord>(bytes.data())->UnPackTo(&record);
    return record;
}

Result<GuardMessageT> decode_guard_message(View bytes) {
    return unpack_local<GuardMessage>(bytes, "a message of the guard");
}

}  // namespace lumeofs::wire
