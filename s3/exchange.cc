// SPDX-License-Identifier: Apache-2.0
#include "s3/exchange.h"

#include "common/base/log.h"
#include "common/base/text.h"
#include "common/base/words.h"
#include "http/access.h"
#include "s3/calls/failure.h"
#include "s3/calls/routes.h"
#include "s3/protocol/encoding.h"
#include "s3/protocol/limits.h"
#include "s3/slow_reply.h"
#include "s3/store/key_path.h"

namespace lumeofs::s3 {
namespace {

bool has_body(const http::Visit& visit) {
    return std::ranges::any_of(visit.fields, [](const auto& field) {
        const std::string name = lower_case(field.first);
        return name == "transfer-encoding" || (name == "content-length" && field.second != "0");
    });
}

Status check_body_size(const Route& route, uint64_t size) {
    if (route.open_writer) {
        if (size <= kBodyBytesMax) return {};
        return error(Code::entity_too_large,
                     "a request is limited to " + size_text(kBodyBytesMax) + ": upload in parts");
    }
    const size_t limit = route.target.starts_with("POST") ? kXmlBytesMax : kOtherBodyBytesMax;
    if (size <= limit) return {};
    return error(Code::max_message_length_exceeded, "this body is limited to " + size_text(limit));
}

// An unsigned request is never an S3 call, so these paths hide no bucket.
bool is_monitoring(const Request& request) {
    return !is_signed(request) && (request.method == "GET" || request.method == "HEAD") &&
           (request.path == "/health" || request.path == "/metrics");
}

Result<Reply> answer_monitor(const Gateway& gateway,
                             const std::string& path,
                             const std::string& peer) {
    if (path == "/health") {
        if (gateway.statistics.is_cluster_reachable) return Reply(200, "text/plain", "ok\n");
        return Reply(503, "text/plain", "the cluster is unreachable or refuses this gateway\n");
    }
    const std::optional<Network> address = Network::parse(peer);
    for (const Network& allowed : gateway.options.metrics_networks) {
        if (address && allowed.covers(*address))
            return Reply(200, "text/plain; version=0.0.4", gateway.statistics.prometheus_text());
    }
    return error(Code::access_denied, "--metrics-from does not include " + peer);
}

class S3Exchange final : public http::Exchange {
public:
    S3Exchange(Gateway& gateway, http::Visit& visit)
        : gateway_(gateway),
          visit_(visit),
          peer_(visit.peer_address()),
          id_(fmt::format("{:016X}", ++gateway.last_request_id)),
          began_(gateway.clock.now()) {
        ++gateway_.statistics.active_requests;
    }

    ~S3Exchange() override {
        slow_reply_.reset();
        call_.reset();
        if (!is_monitoring(request_)) record();
        --gateway_.statistics.active_requests;
    }

    // An early reply closes the connection, so it is used only to refuse a body.
    std::optional<Reply> begin() override {
        status_ = prepare();
        visit_.may_take_long = status_.is_ok() && call_;
        if (!visit_.may_take_long && has_body(visit_)) return finish();
        return std::nullopt;
    }

    void take(View input) override {
        gateway_.statistics.received_bytes += input.size();
        if (!call_) return;
        status_ = call_->body.add(as_text(input), [this](std::string_view data) {
            if (call_->writer) return call_->writer->append(as_view(data));
            call_->document += data;
            return Status();
        });
        if (!status_.is_ok()) call_.reset();
    }

    Reply finish() override {
        Reply reply = call_ && route_->is_slow() ? answer_slowly() : answer();
        reply.headers["x-amz-request-id"] = id_;
        std::atomic<uint64_t>& sent = gateway_.statistics.sent_bytes;
        sent += reply.body.size();
        if (reply.source) {
            reply.source = [&sent, read = std::move(reply.source)](uint64_t at, MutableView into) {
                const size_t count = read(at, into);
                sent += count;
                return count;
            };
        }
        return reply;
    }

private:
    Status prepare() {
        if (gateway_.is_stopping)
            return error(Code::service_unavailable, "the gateway is stopping");
        http::take_authority(&visit_.uri);
        LFS_ASSIGN(
            request_,
            parse_request(visit_.method, visit_.uri, visit_.fields, gateway_.options.domains));
        if (is_monitoring(request_)) return {};
        if (request_.method == "OPTIONS" || (request_.method == "POST" && request_.query.empty()))
            return error(Code::not_implemented, "CORS and form uploads are not supported");

        LFS_ASSIGN(const Signature signature,
                   parse_signature(request_, gateway_.clock.wall_now() / kSecond));
        LFS_ASSIGN(const AccessKey key, find_key(signature.access_key));
        LFS_ASSIGN(const Signer signer, verify_signature(request_, signature, key.secret));
        key_name_ = key.name;
        LFS_TRY(move_parameters_to_headers(&request_));
        LFS_ASSIGN(route_, find_route(request_));

        LFS_ASSIGN(Checksum expected, checksum_in(request_.headers));
        // In this call the header describes the object, not the body.
        if (route_->handler == complete_multipart_upload) expected = {};
        LFS_ASSIGN(Body body, Body::open(request_, signature.payload, signer, expected));
        LFS_TRY(check_body_size(*route_, body.size()));
        const auto connection = gateway_.keys.connect(key);
        LFS_TRY(store::explain_lost_root(connection.status()));
        call_.emplace(Call{request_,
                           store::Store(*connection),
                           gateway_.options.region,
                           key_name_,
                           std::move(body)});
        return route_->open_writer ? open_writer(*call_) : Status();
    }

    Status open_writer(Call& call) const {
        LFS_TRY(route_->open_writer(call));
        call.hash_thread = HashThread::start(call.body);
        if (call.hash_thread)
            call.writer->observe([&call](const Buffer& piece) { call.hash_thread->add(piece); });
        return {};
    }

    // The caller is not authenticated yet, and learns nothing about the cluster.
    Result<AccessKey> find_key(const std::string& id) {
        Result<AccessKey> key = gateway_.keys.find(id);
        if (key) return key;
        if (key.code() == Errc::acces)
            return error(Code::invalid_access_key_id,
                         "the access key is unknown, expired or revoked");
        return error(Code::service_unavailable, "the gateway cannot check access keys now");
    }

    Reply answer_slowly() {
        SlowReply& slow = slow_reply_.emplace();
        call_->accept = [&slow] { slow.accept(); };
        return slow.start([this] { return answer(); });
    }

    Reply answer() {
        Result<Reply> result = run();
        call_.reset();
        status_ = result.status();
        Reply reply = result ? std::move(*result) : error_reply();
        http_status_ = reply.status;
        return reply;
    }

    Result<Reply> run() {
        LFS_TRY(status_);
        if (!call_) return answer_monitor(gateway_, request_.path, peer_);
        call_->hash_thread.reset();
        LFS_ASSIGN(call_->sums, call_->body.finish());
        return route_->handler(*call_);
    }

    Reply error_reply() const {
        const Failure failure = describe_failure(status_);
        XmlWriter xml("Error");
        xml.text("Code", failure.kind.name).text("Message", failure.message);
        Reply reply = xml_reply(xml.text("Resource", request_.path).text("RequestId", id_));
        reply.status = failure.kind.http_status;
        if (reply.status == 503) reply.headers["Retry-After"] = "1";
        return reply;
    }

    // The query is never logged, because a presigned one is a credential.
    void record() const {
        const std::string_view operation = route_ ? route_->name : "Other";
        const Nanos duration = gateway_.clock.now() - began_;
        gateway_.statistics.count_request(operation, http_status_, duration);
        const bool is_server_error = route_ && http_status_ >= 500 && http_status_ != 501;
        if (!is_server_error && !gateway_.options.logs_requests) return;
        const std::string object = excerpt(request_.bucket + "/" + request_.key, 1'200);
        log_line(is_server_error ? LogLevel::warn : LogLevel::info,
                 fmt::format("{} {} {} {} {} {} {}ms{}",
                             id_,
                             peer_,
                             shell_word(key_name_),
                             operation,
                             shell_word(object),
                             http_status_,
                             duration / kMillisecond,
                             status_.is_ok() ? "" : ": " + describe_failure(status_).message));
    }

    Gateway& gateway_;
    http::Visit& visit_;
    const std::string peer_, id_;
    const Nanos began_;
    Request request_;
    std::string key_name_ = "-";
    const Route* route_ = nullptr;
    std::optional<Call> call_;
    Status status_;
    int http_status_ = 0;
    std::optional<SlowReply> slow_reply_;  // its thread owns the three fields above
};

}  // namespace

std::optional<http::Reply> begin_exchange(Gateway& gateway, http::Visit& visit) {
    visit.exchange = std::make_unique<S3Exchange>(gateway, visit);
    return visit.exchange->begin();
}

}  // namespace lumeofs::s3
