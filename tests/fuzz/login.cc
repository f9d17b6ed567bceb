// SPDX-License-Identifier: Apache-2.0
// Any bytes at either side of a connection. With keys none of them opens it (I24).
//
// The first byte chooses the side, the keys, and how much of a true beginning comes first: without
// one the fuzzer would never get past a checksum or a proof. That may be a whole login.
#include "common/auth/keyrings.h"
#include "common/rpc/conversation.h"
#include "common/rpc/padding.h"

using namespace lumeofs;

namespace {

Bytes said_by(Speaker& speaker) {
    View pieces[FrameWriter::kMaxPieces];
    if (speaker.gather(pieces) == 0) return {};
    const Bytes said(pieces[0].begin(), pieces[0].end());
    speaker.sent(said.size());
    return said;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    if (size == 0) return 0;
    const bool listens = data[0] & 1, has_keys = data[0] & 2, begins_true = data[0] & 4,
               is_patch = data[0] & 8, is_summed = data[0] & 16;
    const auto keys = std::make_shared<auth::ClusterKeys>(
        auth::Tokens{{Role::metad, 0, 1, 0, 0, auth::Secret(Bytes(auth::Secret::kBytes))}});
    Hello own;
    own.role = Role::metad;
    own.features = (data[0] & 64) != 0 ? kPadding : 0;
    Conversation dialler(own, has_keys ? std::optional(*keys->pass_for("", own)) : std::nullopt);
    Conversation listener({own, "", has_keys ? keys : nullptr, {}, {}});
    std::vector<Frame> frames;
    Bytes bytes(data + 1, data + size);
    Conversation& victim = listens ? listener : dialler;
    if (has_keys && (data[0] & 32) != 0) {
        for (int round = 0; round < 3; ++round) {
            if (round == 2 && own.features != 0) dialler.push(padding_frame(0));
            LFS_ASSERT(feed(listener, said_by(dialler), &frames).is_ok());
            LFS_ASSERT(feed(dialler, said_by(listener), &frames).is_ok());
        }
        LFS_ASSERT(victim.is_open());
        frames.clear();  // the listener's padding
        ignore(feed(victim, bytes, &frames), "it may answer an earlier frame all the same");
        victim.push({});
        said_by(victim);
        LFS_ASSERT(frames.empty());
        return 0;
    }
    if (begins_true) {
        Bytes honest = said_by(dialler);
        if (!listens) {
            LFS_ASSERT(feed(listener, honest, &frames).is_ok());
            honest = said_by(listener);
        }
        // Three bytes of the input change one of the true ones.
        for (; is_patch && bytes.size() >= 3; bytes.resize(bytes.size() - 3)) {
            const uint8_t* patch = &bytes[bytes.size() - 3];
            honest[get_le<uint16_t>(patch) % honest.size()] = patch[2];
        }
        bytes.insert(bytes.begin(), honest.begin(), honest.end());
    }
    if (HelloBytes hello; is_summed && bytes.size() >= hello.size()) {
        std::memcpy(hello.data(), bytes.data(), hello.size());
        sum_hello(&hello);
        std::memcpy(bytes.data(), hello.data(), hello.size());
    }
    if (feed(victim, bytes, &frames).is_ok()) said_by(victim);
    LFS_ASSERT(!has_keys || (!victim.is_open() && frames.empty()));
    return 0;
}
