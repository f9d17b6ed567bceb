// SPDX-License-Identifier: Apache-2.0
#include "common/wire/codec.h"

#include "common/wire/messages.h"

namespace lumeofs::wire {
namespace {

// The verifier lets a union pass that has a type and no table. Our switches go by the type.
template <typename T>
bool lacks_operation(const T& message) {
    if constexpr (std::is_same_v<T, Command>) {
        const ApplyMutation* inner = message.op_as_ApplyMutation();
        if (inner && inner->mutation() && lacks_operation(*inner->mutation())) return true;
    }
    if constexpr (std::is_same_v<T, Mutation>) {
        const auto* ops = message.batch() ? message.batch()->ops() : nullptr;
        for (flatbuffers::uoffset_t i = 0; ops && i < ops->size(); ++i) {
            if (lacks_operation(*ops->Get(i))) return true;
        }
    }
    if constexpr (requires { message.op_type(); }) {
        return message.op_type() != decltype(message.op_type())::NONE && message.op() == nullptr;
    }
    return false;
}

}  // namespace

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
    if (!verifier.VerifyBuffer<T>(nullptr) ||
        lacks_operation(*flatbuffers::GetRoot<T>(bytes.data()))) {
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
LFS_MESSAGE(ShardBlocks);
LFS_MESSAGE(CompareReply);
LFS_MESSAGE(CopyBlocks);
LFS_MESSAGE(CommitPoints);

}  // namespace lumeofs::wire
