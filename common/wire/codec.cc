// SPDX-License-Identifier: Apache-2.0
#include "common/wire/codec.h"

#include "common/wire/messages.h"

namespace lumeofs::wire {

template <typename T>
Bytes encode(const typename T::NativeTableType& message) {
    flatbuffers::FlatBufferBuilder builder(512);
    builder.Finish(T::Pack(builder, &message));
    return Bytes(builder.GetBufferPointer(), builder.GetBufferPointer() + builder.GetSize());
}

template <typename T>
Result<typename T::NativeTableType> decode(View bytes) {
    if (bytes.size() > kMaxBodyBytes) return Status(Errc::corrupt, "message is too large");
    flatbuffers::Verifier verifier(bytes.data(), bytes.size(), kMaxVerifyDepth, kMaxVerifyTables);
    if (!verifier.VerifyBuffer<T>(nullptr)) {
        return Status(Errc::corrupt, "message does not have the form of its type");
    }
    typename T::NativeTableType message;
    flatbuffers::GetRoot<T>(bytes.data())->UnPackTo(&message);
    return message;
}

// The code of a message is large. It is compiled here, once, and not in each room that sends it.
#define LFS_MESSAGE(T)                                   \
    template Bytes encode<T>(const T::NativeTableType&); \
    template Result<T::NativeTableType> decode<T>(View)

LFS_MESSAGE(Mutation);
LFS_MESSAGE(Query);
LFS_MESSAGE(SessionRequest);
LFS_MESSAGE(MetaReply);
LFS_MESSAGE(Recall);
LFS_MESSAGE(LeaderHello);
LFS_MESSAGE(Command);
LFS_MESSAGE(NodeRequest);
LFS_MESSAGE(RegisterReply);
LFS_MESSAGE(HeartbeatReply);
LFS_MESSAGE(ConfigReply);
LFS_MESSAGE(AdminRequest);
LFS_MESSAGE(AdminReply);
LFS_MESSAGE(WriteChunk);
LFS_MESSAGE(ReadChunk);
LFS_MESSAGE(ChunkExtents);
LFS_MESSAGE(ChunkReply);
LFS_MESSAGE(Replicate);
LFS_MESSAGE(ReplicaReply);
LFS_MESSAGE(Gather);
LFS_MESSAGE(GatherReply);
LFS_MESSAGE(CompareBlocks);
LFS_MESSAGE(CompareReply);
LFS_MESSAGE(CopyBlocks);
LFS_MESSAGE(CommitPoints);

}  // namespace lumeofs::wire
