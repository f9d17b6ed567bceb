// SPDX-License-Identifier: Apache-2.0
#include "common/wire/codec.h"

#include <doctest/doctest.h>

#include "common/wire/messages.h"

namespace lumeofs::wire {
namespace {

template <typename Builder, typename Kind>
auto kind_without_fields(flatbuffers::FlatBufferBuilder& out, Kind kind) {
    Builder message(out);
    message.add_op_type(kind);
    return message.Finish();
}

template <typename T>
Errc decoded(flatbuffers::FlatBufferBuilder& out, flatbuffers::Offset<T> message) {
    out.Finish(message);
    const Errc code = decode<T>({out.GetBufferPointer(), out.GetSize()}).code();
    out.Clear();
    return code;
}

}  // namespace

TEST_CASE("a message that names an operation and lacks it is corrupt") {
    flatbuffers::FlatBufferBuilder out;
    const auto make = [&] { return kind_without_fields<MutationBuilder>(out, MutationOp::Make); };
    CHECK(decoded(out, make()) == Errc::corrupt);
    CHECK(decoded(out, kind_without_fields<QueryBuilder>(out, QueryOp::Lookup)) == Errc::corrupt);
    CHECK(decoded(out, kind_without_fields<SessionRequestBuilder>(out, SessionOp::Renew)) ==
          Errc::corrupt);
    CHECK(decoded(out, kind_without_fields<CommandBuilder>(out, CommandOp::ApplyNode)) ==
          Errc::corrupt);

    const auto inner = CreateApplyMutation(out, make());
    CommandBuilder command(out);
    command.add_op_type(CommandOp::ApplyMutation);
    command.add_op(inner.Union());
    CHECK(decoded(out, command.Finish()) == Errc::corrupt);

    const auto logged = kind_without_fields<LoggedOpBuilder>(out, MutationOp::Make);
    const auto batch = CreateBatch(out, out.CreateVector(&logged, 1));
    MutationBuilder mutation(out);
    mutation.add_batch(batch);
    CHECK(decoded(out, mutation.Finish()) == Errc::corrupt);
}

TEST_CASE("a message that would unpack to more than it is, is corrupt") {
    for (size_t times : {1, 2}) {
        flatbuffers::FlatBufferBuilder out;
        const auto write = CreateWriteInline(out, 1, 0, out.CreateVector(Bytes(1'000)));
        const auto logged = CreateLoggedOp(out, MutationOp::WriteInline, write.Union());
        const auto batch = CreateBatch(out, out.CreateVector(std::vector(times, logged)));
        MutationBuilder mutation(out);
        mutation.add_batch(batch);
        CHECK(decoded(out, mutation.Finish()) == (times == 1 ? Errc::ok : Errc::corrupt));
    }
}

TEST_CASE("numbers that are not aligned are corrupt") {
    flatbuffers::FlatBufferBuilder out;
    out.TrackMinAlign(8);
    for (uint32_t word : {0, 0, 0, 1}) out.PushElement(word);  // from the end; a length of 1
    const auto numbers = flatbuffers::Offset<flatbuffers::Vector<uint64_t>>(out.GetSize());
    ConfigReplyBuilder reply(out);
    reply.add_unknown(numbers);
    CHECK(decoded(out, reply.Finish()) == Errc::corrupt);
}

}  // namespace lumeofs::wire
