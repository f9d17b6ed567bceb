// SPDX-License-Identifier: Apache-2.0
#include "metad/consensus/raft_codec.h"

#include "common/base/checksum.h"
#include "common/wire/codec.h"
#include "metad/raft/membership.h"
#include "schema/raft_generated.h"

namespace lumeofs::consensus {
namespace {

Status garbled(const char* what) { return Status(Errc::corrupt, what); }

// The verifier does not check the alignment of a vector's structs, which are read in place.
template <typename Struct>
bool is_misaligned(const flatbuffers::Vector<const Struct*>& structs) {
    return structs.size() != 0 &&
           reinterpret_cast<uintptr_t>(structs.Data()) % alignof(Struct) != 0;
}

wire::RaftUuid pack(const Uuid& uuid) { return {uuid.high, uuid.low}; }
Uuid unpack(const wire::RaftUuid& uuid) { return {uuid.high(), uuid.low()}; }
Uuid unpack(const wire::RaftUuid* uuid) { return uuid == nullptr ? Uuid{} : unpack(*uuid); }

wire::RaftFinding pack(const Finding& found) { return {found.index.value, found.digest}; }
Finding unpack(const wire::RaftFinding* found) {
    return found == nullptr ? Finding() : Finding{LogIndex{found->index()}, found->digest()};
}

wire::RaftPlace place_of(const Witness& witness) {
    return {witness.term.value, witness.entry.value};
}
Witness unpack(const Uuid& disk, const wire::RaftUuid* life, const wire::RaftPlace* place) {
    if (place == nullptr) return {disk, unpack(life), {}, {}};
    return {disk, unpack(life), Term{place->term()}, LogIndex{place->index()}};
}

wire::RaftSender pack(const Sender& sender) {
    return {pack(sender.cluster), sender.node.value, pack(sender.disk)};
}

Result<Sender> unpack(const wire::RaftSender* sender) {
    if (sender == nullptr) return garbled("no sender");
    return Sender{unpack(sender->cluster()), NodeId{sender->node()}, unpack(sender->disk()), "", 0};
}

flatbuffers::Offset<flatbuffers::Vector<const wire::RaftWitness*>> pack(
    flatbuffers::FlatBufferBuilder& builder, const Witnesses& witnesses) {
    if (witnesses.empty()) return {};
    std::vector<wire::RaftWitness> packed;
    for (const auto& [node, witness] : witnesses) {
        packed.emplace_back(node.value, pack(witness.disk), pack(witness.life), place_of(witness));
    }
    return builder.CreateVectorOfStructs(packed);
}

flatbuffers::Offset<flatbuffers::Vector<flatbuffers::Offset<wire::RaftMoved>>> pack(
    flatbuffers::FlatBufferBuilder& builder, const Addresses& moved) {
    if (moved.empty()) return {};
    std::vector<flatbuffers::Offset<wire::RaftMoved>> packed;
    for (const auto& [node, address] : moved)
        packed.push_back(wire::CreateRaftMoved(builder, node.value, builder.CreateString(address)));
    return builder.CreateVector(packed);
}

Result<Addresses> unpack_moved(const wire::RaftBatch& in) {
    Addresses moved;
    if (in.moved() == nullptr) return moved;
    if (in.moved()->size() > raft::kMaxMembers) return garbled("too many members");
    for (const wire::RaftMoved* one : *in.moved()) {
        if (one->address() == nullptr || one->address()->size() > raft::kMaxAddressBytes)
            return garbled("address is missing or too long");
        moved[NodeId{one->node()}] = one->address()->str();
    }
    return moved;
}

flatbuffers::Offset<wire::RaftMessage> pack(flatbuffers::FlatBufferBuilder& builder,
                                            const raft::Message& message) {
    flatbuffers::Offset<flatbuffers::Vector<const wire::RaftEntryHead*>> entries;
    if (!message.entries.empty()) {
        std::vector<wire::RaftEntryHead> heads;
        heads.reserve(message.entries.size());
        for (const raft::Entry& entry : message.entries) {
            const size_t size = entry.payload ? entry.payload->size() : 0;
            heads.emplace_back(
                entry.term.value, static_cast<uint32_t>(size), static_cast<uint8_t>(entry.kind));
        }
        entries = builder.CreateVectorOfStructs(heads);
    }
    wire::RaftMessageBuilder out(builder);
    out.add_type(static_cast<uint8_t>(message.type));
    out.add_term(message.term.value);
    out.add_index(message.index.value);
    out.add_log_term(message.log_term.value);
    out.add_commit(message.commit.value);
    out.add_round(message.round);
    out.add_reject(message.reject);
    out.add_transfer(message.transfer);
    out.add_hint_index(message.hint_index.value);
    out.add_hint_term(message.hint_term.value);
    if (!message.entries.empty()) {
        out.add_first_index(message.entries.front().index.value);
        out.add_entries(entries);
    }
    return out.Finish();
}

// Takes the bytes of the message's entries off the front of `payload`.
Status unpack(const wire::RaftMessage& in, View* payload, raft::Message* message) {
    if (in.type() < 1 || in.type() > 9) return garbled("unknown type of Raft message");
    message->type = static_cast<raft::MessageType>(in.type());
    message->term = Term{in.term()};
    message->index = LogIndex{in.index()};
    message->log_term = Term{in.log_term()};
    message->commit = LogIndex{in.commit()};
    message->round = in.round();
    message->reject = in.reject();
    message->transfer = in.transfer();
    message->hint_index = LogIndex{in.hint_index()};
    message->hint_term = Term{in.hint_term()};
    if (in.entries() == nullptr) return Status();
    if (in.entries()->size() > kMaxEntriesPerAppend)
        return garbled("too many entries in a message");
    if (is_misaligned(*in.entries())) return garbled("entries at an odd place");
    if (message->type != raft::MessageType::append_request)
        return garbled("entries where none belong");
    if (in.first_index() != in.index() + 1) {
        return garbled("entries do not follow the index before them");
    }
    message->entries.reserve(in.entries()->size());
    for (const wire::RaftEntryHead* head : *in.entries()) {
        if (head->kind() > 3) return garbled("unknown kind of entry");
        if (head->length() > payload->size()) return garbled("entries are longer than the payload");
        raft::Entry& entry = message->entries.emplace_back();
        entry.index = LogIndex{in.first_index() + message->entries.size() - 1};
        entry.term = Term{head->term()};
        entry.kind = static_cast<raft::EntryKind>(head->kind());
        if (head->length() > 0) {
            const View bytes = payload->first(head->length());
            entry.payload = std::make_shared<const Bytes>(bytes.begin(), bytes.end());
            *payload = payload->subspan(head->length());
        }
    }
    return Status();
}

Bytes finished(const flatbuffers::FlatBufferBuilder& builder) {
    return Bytes(builder.GetBufferPointer(), builder.GetBufferPointer() + builder.GetSize());
}

template <typename T>
Result<const T*> verified(View body) {
    if (body.size() > kMaxBodyBytes) return garbled("message is too large");
    flatbuffers::Verifier verifier(body.data(), body.size(), kMaxVerifyDepth, kMaxVerifyTables);
    if (!verifier.VerifyBuffer<T>(nullptr)) {
        return garbled("message does not have the form of its type");
    }
    return flatbuffers::GetRoot<T>(body.data());
}

}  // namespace

uint64_t payload_bytes(const raft::Message& message) {
    uint64_t bytes = 0;
    for (const raft::Entry& entry : message.entries) {
        if (entry.payload) bytes += entry.payload->size();
    }
    return bytes;
}

EncodedFrame encode_batch(const Sender& sender,
                          NodeId to,
                          const std::vector<raft::Message>& messages) {
    LFS_ASSERT(messages.size() <= kMaxMessagesPerFrame);
    EncodedFrame frame;
    uint64_t bytes = 0;
    for (const raft::Message& message : messages) bytes += payload_bytes(message);
    if (bytes > 0) {
        frame.payload = Buffer::allocate(bytes);
        uint8_t* at = frame.payload.mutable_data();
        for (const raft::Message& message : messages) {
            for (const raft::Entry& entry : message.entries) {
                if (!entry.payload || entry.payload->empty()) continue;
                std::memcpy(at, entry.payload->data(), entry.payload->size());
                at += entry.payload->size();
            }
        }
    }
    flatbuffers::FlatBufferBuilder builder(256);
    std::vector<flatbuffers::Offset<wire::RaftMessage>> offsets;
    offsets.reserve(messages.size());
    for (const raft::Message& message : messages) offsets.push_back(pack(builder, message));
    const auto list = builder.CreateVector(offsets);
    const auto address = builder.CreateString(sender.address);
    const auto others = pack(builder, sender.others);
    const auto moved = pack(builder, sender.moved);
    const wire::RaftSender packed = pack(sender);
    const wire::RaftUuid to_disk = pack(messages.empty() ? Uuid{} : messages.front().to_disk);
    const wire::RaftUuid life = pack(sender.start.life);
    const wire::RaftUuid seen_disk = pack(sender.seen.disk);
    const wire::RaftUuid seen_life = pack(sender.seen.life);
    const wire::RaftPlace start = place_of(sender.start);
    const wire::RaftPlace seen = place_of(sender.seen);
    const wire::RaftFinding found = pack(sender.found);
    const wire::RaftFinding right = pack(sender.right);
    wire::RaftBatchBuilder out(builder);
    out.add_sender(&packed);
    out.add_to_disk(&to_disk);
    out.add_peers(sender.peers);
    out.add_disk_full(sender.disk_full);
    out.add_wants_state(sender.wants_state.value);
    out.add_in_vain(sender.in_vain);
    out.add_life(&life);
    out.add_seen_disk(&seen_disk);
    out.add_seen_life(&seen_life);
    out.add_found(&found);
    out.add_right(&right);
    out.add_start(&start);
    out.add_seen(&seen);
    out.add_stable(sender.stable.value);
    out.add_stable_term(sender.stable_term.value);
    out.add_member(sender.member);
    out.add_detached(sender.detached);
    out.add_cannot_accept(sender.cannot_accept);
    out.add_others(others);
    out.add_moved(moved);
    out.add_to(to.value);
    out.add_checksum(checksum(frame.payload.view()));
    out.add_messages(list);
    out.add_address(address);
    builder.Finish(out.Finish());
    frame.body = finished(builder);
    return frame;
}

Result<DecodedBatch> decode_batch(View body, View payload) {
    LFS_ASSIGN(const wire::RaftBatch* in, verified<wire::RaftBatch>(body));
    DecodedBatch batch;
    LFS_ASSIGN(batch.sender, unpack(in->sender()));
    batch.to = NodeId{in->to()};
    batch.sender.peers = in->peers();
    batch.sender.disk_full = in->disk_full();
    batch.sender.wants_state = LogIndex{in->wants_state()};
    batch.sender.in_vain = in->in_vain();
    batch.sender.start = unpack(batch.sender.disk, in->life(), in->start());
    batch.sender.seen = unpack(unpack(in->seen_disk()), in->seen_life(), in->seen());
    batch.sender.stable = LogIndex{in->stable()};
    batch.sender.stable_term = Term{in->stable_term()};
    batch.sender.member = in->member();
    batch.sender.detached = in->detached();
    batch.sender.cannot_accept = in->cannot_accept();
    batch.sender.found = unpack(in->found());
    batch.sender.right = unpack(in->right());
    const Uuid to_disk = unpack(in->to_disk());
    if (in->address() != nullptr) batch.sender.address = in->address()->str();
    if (batch.sender.address.size() > raft::kMaxAddressBytes) return garbled("address is too long");
    if (in->others() != nullptr) {
        if (in->others()->size() > raft::kMaxMembers) return garbled("too many members");
        if (is_misaligned(*in->others())) return garbled("members are not aligned");
        for (const wire::RaftWitness* other : *in->others()) {
            batch.sender.others[NodeId{other->node()}] =
                unpack(unpack(other->disk()), &other->life(), &other->place());
        }
    }
    LFS_ASSIGN(batch.sender.moved, unpack_moved(*in));
    if (in->checksum() != checksum(payload)) return garbled("entries fail their checksum");
    if (in->messages() == nullptr) return batch;
    if (in->messages()->size() > kMaxMessagesPerFrame)
        return garbled("too many messages in a frame");
    for (const wire::RaftMessage* message : *in->messages()) {
        raft::Message& out = batch.messages.emplace_back();
        LFS_TRY(unpack(*message, &payload, &out));
        out.from = batch.sender.node;
        out.to = batch.to;
        out.from_disk = batch.sender.disk;
        out.to_disk = to_disk;
    }
    if (!payload.empty()) return garbled("bytes after the last entry");
    return batch;
}

Bytes encode_piece(const SnapshotPieceHead& head) {
    flatbuffers::FlatBufferBuilder builder(256);
    const auto membership = builder.CreateVector(raft::encode_membership(head.snapshot.membership));
    const wire::RaftSender packed = pack(head.sender);
    const wire::RaftUuid to_disk = pack(head.to_disk);
    wire::SnapshotPieceBuilder out(builder);
    out.add_sender(&packed);
    out.add_to_disk(&to_disk);
    out.add_to(head.to.value);
    out.add_term(head.term.value);
    out.add_stream(head.stream);
    out.add_index(head.snapshot.index.value);
    out.add_log_term(head.snapshot.term.value);
    out.add_membership(membership);
    out.add_size(head.size);
    out.add_offset(head.offset);
    out.add_checksum(head.checksum);
    out.add_chain(head.chain);
    builder.Finish(out.Finish());
    return finished(builder);
}

Result<SnapshotPieceHead> decode_piece(View body, View payload) {
    LFS_ASSIGN(const wire::SnapshotPiece* in, verified<wire::SnapshotPiece>(body));
    SnapshotPieceHead head;
    LFS_ASSIGN(head.sender, unpack(in->sender()));
    if (in->membership() == nullptr) return garbled("no membership");
    head.to = NodeId{in->to()};
    head.to_disk = unpack(in->to_disk());
    head.term = Term{in->term()};
    head.stream = in->stream();
    head.snapshot.index = LogIndex{in->index()};
    head.snapshot.term = Term{in->log_term()};
    LFS_ASSIGN(head.snapshot.membership,
               raft::decode_membership({in->membership()->data(), in->membership()->size()}));
    head.size = in->size();
    head.offset = in->offset();
    head.checksum = in->checksum();
    head.chain = in->chain();
    if (head.offset > head.size || payload.size() > head.size - head.offset ||
        payload.size() > kSnapshotPieceBytes) {
        return garbled("piece lies outside its snapshot");
    }
    if (head.checksum != checksum(payload)) return garbled("piece fails its checksum");
    return head;
}

Bytes encode_piece_answer(const SnapshotPieceAnswer& answer) {
    flatbuffers::FlatBufferBuilder builder(64);
    builder.Finish(wire::CreateSnapshotPieceReply(builder, answer.next_offset, answer.done));
    return finished(builder);
}

Result<SnapshotPieceAnswer> decode_piece_answer(View body) {
    LFS_ASSIGN(const wire::SnapshotPieceReply* in, verified<wire::SnapshotPieceReply>(body));
    return SnapshotPieceAnswer{in->next_offset(), in->done()};
}

}  // namespace lumeofs::consensus
