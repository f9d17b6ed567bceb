// SPDX-License-Identifier: Apache-2.0
#include "common/wire/codec.h"

#include <flatbuffers/minireflect.h>

#include "common/wire/messages.h"
#include "common/wire/mirror.h"
#include "schema/chunk_packing_generated.h"
#include "schema/cluster_packing_generated.h"
#include "schema/common_packing_generated.h"
#include "schema/meta_packing_generated.h"
#include "schema/mirror_packing_generated.h"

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

// The verifier lets many tables point at one vector, and each gets a copy: two megabytes would
// become a hundred gigabytes [96 a message that unpacks to more than it is]. It also lets numbers
// pass that are not aligned.
class Scales {
public:
    explicit Scales(View bytes) : bytes_(bytes), left_(bytes.size()) {}

    // Requires: it is verified. That leaves out deprecated fields, and none of them is a table.
    bool fits(const flatbuffers::Table& table, const flatbuffers::TypeTable& type) {
        using namespace flatbuffers;  // NOLINT: every second word
        if (!take(sizeof(soffset_t))) return false;
        const auto in_vtable = ReadScalar<voffset_t>(table.GetVTable());
        for (voffset_t i = 0; i < type.num_elems && FieldIndexToOffset(i) < in_vtable; ++i) {
            const TypeCode code = type.type_codes[i];
            const auto base = static_cast<ElementaryType>(code.base_type);
            const voffset_t field = FieldIndexToOffset(i);
            if ((base < ET_STRING && !code.is_repeating) || !table.CheckField(field)) continue;
            const TypeTable* of =
                base == ET_SEQUENCE ? type.type_refs[code.sequence_ref]() : nullptr;
            if (of && of->st == ST_UNION) {
                const auto kind = table.GetField<uint8_t>(FieldIndexToOffset(i - 1), 0);
                if (kind == 0 || kind >= of->num_elems) continue;
                of = of->type_refs[of->type_codes[kind].sequence_ref]();
            }
            const bool is_table = of && of->st == ST_TABLE;
            if (code.is_repeating || base == ET_STRING) {
                const size_t each = code.is_repeating ? InlineSize(base, of) : 1;
                if (!fits_vector(table, field, each)) return false;
            } else if (is_table && !fits(*table.GetPointer<const Table*>(field), *of)) {
                return false;
            }
            if (!code.is_repeating || (!is_table && base != ET_STRING)) continue;
            for (const Table* one : *table.GetPointer<const Vector<Offset<Table>>*>(field)) {
                if (!(is_table ? fits(*one, *of) : take(ReadScalar<uoffset_t>(one)))) return false;
            }
        }
        return true;
    }

private:
    bool take(size_t size) { return size <= left_ && (left_ -= size, true); }
    bool fits_vector(const flatbuffers::Table& table, flatbuffers::voffset_t field, size_t each) {
        const flatbuffers::Verifier verifier(bytes_.data(), bytes_.size());
        if (!table.VerifyOffset(verifier, field)) return false;
        const auto* vector = table.GetPointer<const uint8_t*>(field);
        if (!verifier.VerifyVectorOrString(vector, each)) return false;
        const size_t size = each * flatbuffers::ReadScalar<flatbuffers::uoffset_t>(vector);
        const auto first =
            static_cast<size_t>(vector - bytes_.data()) + sizeof(flatbuffers::uoffset_t);
        return take(size) && (size == 0 || each % 8 != 0 || first % 8 == 0);
    }

    const View bytes_;
    size_t left_;
};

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
        lacks_operation(*flatbuffers::GetRoot<T>(bytes.data())) ||
        !Scales(bytes).fits(*flatbuffers::GetRoot<flatbuffers::Table>(bytes.data()),
                            *T::MiniReflectTypeTable())) {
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
LFS_MESSAGE(Credential);
LFS_MESSAGE(KeysGiven);
LFS_MESSAGE(MapChange);
LFS_MESSAGE(StoredExports);
LFS_MESSAGE(TreeJob);
LFS_MESSAGE(OpenLane);
LFS_MESSAGE(LaneFrames);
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
LFS_MESSAGE(MirrorState);
LFS_MESSAGE(MirrorPage);
LFS_MESSAGE(MirrorOrder);
LFS_MESSAGE(MirrorQuestion);
LFS_MESSAGE(MirrorView);

}  // namespace lumeofs::wire
