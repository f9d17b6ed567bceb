// SPDX-License-Identifier: Apache-2.0
#include "metad/start_notice.h"

#include "common/auth/keyrings.h"
#include "common/rpc/server.h"
#include "common/wire/codec.h"
#include "common/wire/messages.h"
#include "common/wire/method.h"
#include "metad/admin/admin_service.h"

namespace lumeofs::metad {

StartNotice::StartNotice(const MetadEnv& env, const MetadConfig& config)
    : env_(env), config_(config) {}

StartNotice::~StartNotice() = default;

void StartNotice::show(const std::string& reason) {
    reason_ = reason;
    if (server_) return;
    RpcServerEvents events;
    events.check = [](const Hello& peer) {
        return peer.role == Role::admin ? Status() : Status(Errc::shutting_down);
    };
    events.allows = [](const Hello&, uint16_t method) {
        return method == static_cast<uint16_t>(Method::admin) ? Status() : Status(Errc::nosys);
    };
    events.on_request = [this](RpcPeer&, const RpcRequest& request) {
        ApiAnswer answer =
            api_error(503, "unreachable", config_.listen_address() + " is waiting: " + reason_);
        answer.json.set("waits_for", reason_);
        wire::AdminReplyT head;
        head.status = static_cast<uint16_t>(answer.status);
        const std::string payload = answer.json.compact();
        request.responder.reply_ok(wire::encode<wire::AdminReply>(head),
                                   Buffer::copy_of(as_view(payload)));
    };
    Hello hello;
    hello.role = Role::metad;
    hello.node = config_.node_id;
    if (env_.keys) {
        hello.cluster_id_high = env_.keys->current().cluster_id_high;
        hello.cluster_id_low = env_.keys->current().cluster_id_low;
    }
    server_ = std::make_unique<RpcServer>(env_.loop, env_.transport, std::move(events));
    // The log has the reason too, and the start itself reports a port that is taken.
    if (!server_->listen(config_.listen_address(), hello).is_ok()) remove();
}

void StartNotice::remove() { server_.reset(); }

}  // namespace lumeofs::metad
