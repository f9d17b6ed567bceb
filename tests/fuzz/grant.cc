// SPDX-License-Identifier: Apache-2.0
// Any bytes as a client's grant at a chunkd with keys. None gives more than metad has sealed (I26).
//
// The fuzzer cannot find a seal. So the input may also be changes to the bytes of a true request.
#include "chunkd/replication/base/configuration.h"
#include "chunkd/service/admission.h"
#include "common/auth/capability.h"
#include "common/auth/derive.h"
#include "common/wire/codec.h"
#include "tests/unit/fake_loop.h"

using namespace lumeofs;

namespace {

constexpr NodeId kSelf{11};
constexpr uint64_t kChunk = 7, kCredential = 3, kWriter = 5, kReadLimit = 8192, kWriteLimit = 4096;

Bytes true_request(const auth::Secret& of_chunkd) {
    wire::ReadChunkT request;
    request.session = kWriter;
    request.offset = request.length = 1;
    request.grant = std::make_unique<wire::ChunkGrantT>();
    request.grant->chunk = kChunk;
    request.grant->epoch = 1;
    request.grant->members = {kSelf.value, 12};
    auto& given = *(request.grant->capability = std::make_unique<wire::CapabilityT>());
    given.credential = kCredential;
    given.writer = kWriter;
    given.read_limit = kReadLimit;
    given.write_limit = kWriteLimit;
    given.until_ns = kMinute;
    auth::Signer sealer(auth::seal_secret(of_chunkd));
    auth::add_seal(sealer, kSelf, kChunk, &given);
    return wire::encode<wire::ReadChunk>(request);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    static const auth::Secret secret(Bytes(auth::Secret::kBytes, 1));
    static const Bytes honest = true_request(secret);
    static FakeLoop loop;
    static chunkd::Admission admission(
        loop,
        std::make_shared<auth::TokenKeys>(auth::Tokens{{Role::chunkd, 0, 1, 0, 0, secret}}, kSelf),
        kSelf);
    if (size == 0) return 0;
    const bool is_patch = data[0] & 1, writes = data[0] & 2, is_late = data[0] & 4,
               is_other = data[0] & 8;
    Bytes bytes = is_patch ? honest : Bytes(data + 1, data + size);
    for (size_t at = 1; is_patch && at + 1 < size; at += 2)
        bytes[data[at] % bytes.size()] = data[at + 1];
    const auto request = wire::decode<wire::ReadChunk>(bytes);
    if (!request || !request->grant) return 0;
    ignore(replication::from_wire(*request->grant).status(), "any answer will do");

    Hello caller;
    caller.role = Role::client;
    caller.login.credential = kCredential + is_other;
    admission.set_time(0, kMinute + is_late);
    const bool is_allowed = admission.allows(
        caller, {request->grant.get(), request->session, request->offset, request->length, writes});
    const uint64_t limit = writes ? kWriteLimit : kReadLimit;
    const bool is_granted = !is_late && !is_other && request->grant->chunk == kChunk &&
                            request->session == kWriter && request->offset <= limit &&
                            request->length <= limit - request->offset;
    LFS_ASSERT(is_allowed ? is_granted : !is_granted || bytes != honest);
    return 0;
}
