// SPDX-License-Identifier: Apache-2.0
// Each operation of the wire, with none of its fields: metad lives on.
#include "tests/unit/metad/service/metad_box.h"

namespace lumeofs::metad {
namespace {

template <typename Builder, typename Kind>
void send_each_empty(Method method) {
    // One more than there are: that of a later release.
    for (int kind = 0; kind <= static_cast<int>(Kind::MAX) + 1; ++kind) {
        CAPTURE(kind);
        MetadBox box;
        BoxClient client(box, 1);
        REQUIRE(client.attach().errc == 0);
        flatbuffers::FlatBufferBuilder out;
        const flatbuffers::Offset<void> empty(out.EndTable(out.StartTable()));
        Builder request(out);
        if constexpr (requires { request.add_session(1); }) request.add_session(client.id);
        if constexpr (requires { request.add_sequence(1); }) request.add_sequence(1);
        request.add_op_type(static_cast<Kind>(kind));
        request.add_op(empty);
        out.Finish(request.Finish());
        const auto peer = method == Method::node ? box.connect(Role::chunkd, 11) : client.peer;
        const Bytes body(out.GetBufferPointer(), out.GetBufferPointer() + out.GetSize());
        peer->call(static_cast<uint16_t>(method), body, {}, 0, [](const RpcReply&) {});
        box.run(kSecond);
        CHECK(BoxClient(box, 2).attach().errc == 0);
    }
}

}  // namespace

TEST_CASE("no operation without fields ends a metad") {
    send_each_empty<wire::MutationBuilder, wire::MutationOp>(Method::mutation);
    send_each_empty<wire::QueryBuilder, wire::QueryOp>(Method::query);
    send_each_empty<wire::SessionRequestBuilder, wire::SessionOp>(Method::session);
    send_each_empty<wire::NodeRequestBuilder, wire::NodeOp>(Method::node);
}

}  // namespace lumeofs::metad
