// SPDX-License-Identifier: Apache-2.0
#include "s3/exchange.h"

#include "common/base/log.h"
#include "common/base/text.h"
#include "common/base/words.h"
#include "http/access.h"
#include "s3/admission.h"
#include "s3/calls/failure.h"
#include "s3/cors.h"
#include "s3/protocol/encoding.h"
#include "s3/protocol/limits.h"
#include "s3/slow_reply.h"

namespace lumeofs::s3 {
namespace {

bool has_body(const http::Visit& visit) {
    return std::ranges::any_of(visit.fields, [](const auto& field) {
        const std::string name = lower_case(field.first);
        return name == "transfer-encoding" || (name == "content-length" && field.second != "0");
    });
}

// --list-public refuses these names, so the paths hide no bucket.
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
        if (!visit_.may_take_long && !form_ && has_body(visit_)) return finish();
        return std::nullopt;
    }

    void take(View input) override {
        gateway_.statistics.received_bytes += input.size();
        if (!status_.is_ok() || (!call_ && !form_)) return;
        const Sink into_body = [this](std::string_view data) { return add_to_body(data); };
        const auto open_file = [this](const Form& form) {
            return start_call(admission_.admit(form));
        };
        status_ =
            form_ ? form_->add(as_text(input), open_file, into_body) : into_body(as_text(input));
        // Until its signature holds, a form has the deadline of a request's headers.
        if (call_) visit_.may_take_long = true;
        if (!status_.is_ok()) call_.reset();
    }

    Reply finish() override {
        Reply reply = call_ && admission_.route()->is_slow() ? answer_slowly() : answer();
        reply.headers["x-amz-request-id"] = id_;
        cors_.add_headers(&reply);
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
        cors_ = Cors(gateway_.options.cors_origins, request_);
        // Behind a proxy with TLS, only that header tells how clients reach the gateway.
        const bool has_tls = visit_.has_tls || request_.header("x-forwarded-proto") == "https";
        origin_ = (has_tls ? "https://" : "http://") + request_.header("host");
        if (request_.method == "OPTIONS") return {};
        if (!is_form_upload(request_)) return start_call(admission_.admit());
        if (parse_number(request_.header("content-length")) > kBodyBytesMax + kFormTextBytesMax)
            return error(Code::entity_too_large, "the file of a form is limited to 5 GiB");
        LFS_ASSIGN(form_, FormDecoder::open(request_.header("content-type")));
        return {};
    }

    Status start_call(Result<Body> body) {
        LFS_TRY(body);
        LFS_ASSIGN(store::Store own, admission_.open_store());
        Call& call = call_.emplace(Call{request_,
                                        std::move(own),
                                        gateway_.options.region,
                                        admission_.key_name(),
                                        origin_,
                                        std::move(*body)});
        if (!admission_.route()->open_writer) return {};
        LFS_TRY(admission_.route()->open_writer(call));
        if (!form_) call.hash_thread = HashThread::start(call.body);
        if (call.hash_thread)
            call.writer->observe([&call](const Buffer& piece) { call.hash_thread->add(piece); });
        return {};
    }

    Status add_to_body(std::string_view input) {
        return call_->body.add(input, [this](std::string_view data) {
            if (call_->writer) return call_->writer->append(as_view(data));
            call_->document += data;
            return Status();
        });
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
        if (request_.method == "OPTIONS") return cors_.answer_preflight(request_);
        if (form_) LFS_TRY(form_->finish());
        if (!call_) return answer_monitor(gateway_, request_.path, peer_);
        call_->hash_thread.reset();
        LFS_ASSIGN(call_->sums, call_->body.finish());
        return admission_.route()->handler(*call_);
    }

    Reply error_reply() const {
        const Failure failure = describe_failure(status_);
        XmlWriter xml("Error");
        xml.text("Code", failure.kind.name).text("Message", failure.message);
        if (store::fault_of(status_) == store::Fault::precondition_failed)
            xml.text("Condition", failure.message.substr(failure.message.rfind(' ') + 1));
        Reply reply = xml_reply(xml.text("Resource", request_.path).text("RequestId", id_));
        reply.status = failure.kind.http_status;
        if (reply.status == 503) reply.headers["Retry-After"] = "1";
        return reply;
    }

    // The query is never logged, because a presigned one is a credential.
    void record() const {
        const Route* route = admission_.route();
        const std::string_view operation = route ? route->name : "Other";
        const Nanos duration = gateway_.clock.now() - began_;
        gateway_.statistics.count_request(operation, http_status_, duration);
        const bool is_server_error = route && http_status_ >= 500 && http_status_ != 501;
        if (!is_server_error && !gateway_.options.logs_requests) return;
        const std::string object = excerpt(request_.bucket + "/" + request_.key, 1'200);
        log_line(is_server_error ? LogLevel::warn : LogLevel::info,
                 fmt::format("{} {} {} {} {} {} {}ms{}",
                             id_,
                             peer_,
                             shell_word(admission_.key_name()),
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
    Admission admission_{gateway_, request_};
    Cors cors_;
    std::string origin_;
    std::optional<FormDecoder> form_;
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
