// SPDX-License-Identifier: Apache-2.0
#include "common/admin/asker.h"

#include <utility>

#include "common/base/words.h"
#include "common/wire/codec.h"
#include "common/wire/messages.h"
#include "common/wire/method.h"

namespace lumeofs {
namespace {

constexpr Nanos kDialPatience = 2 * kSecond;

ApiAnswer unreachable(const std::string& address, const Status& why) {
    const std::string text = why.text().empty() ? errc_text(why.code()) : std::string(why.text());
    const bool named = text.find(address) != std::string::npos;
    if (why.code() == Errc::not_leader) return api_error(503, "no_leader", why.text());
    const bool refused = why.code() == Errc::acces || why.code() == Errc::perm;
    return api_error(refused ? 403 : 503,
                     refused ? "forbidden" : "unreachable",
                     named ? text : address + ": " + text);
}

ApiAnswer answer_of(const std::string& address, const RpcReply& reply, Nanos patience) {
    if (reply.status.code() == Errc::timeout) {
        return api_error(
            503, "unreachable", address + " has not responded for " + time_text(patience));
    }
    if (reply.status.code() == Errc::unavailable)
        return not_leader("");  // dropped with a leadership
    if (reply.status.code() == Errc::toobig) return api_error(reply.status);
    if (!reply.status.is_ok()) return unreachable(address, reply.status);
    const auto head = wire::decode<wire::AdminReply>(reply.body);
    if (!head) return unreachable(address, head.status());
    const std::string_view payload = as_text(reply.payload.view());
    if (head->raw) return {head->status, {}, std::string(payload)};
    return {head->status, Json::parse(payload)};
}

}  // namespace

void Asker::ask(const std::string& address,
                const ApiRequest& request,
                Nanos patience,
                ApiDone done) {
    wire::AdminRequestT message;
    message.method = request.method;
    message.path = request.path;
    message.arguments = request.arguments.compact();
    message.caller = request.caller;
    const Bytes body = wire::encode<wire::AdminRequest>(message);
    Line& line = lines_[address];
    if (line.peer && line.peer->is_open()) return send(address, body, patience, done);
    line.waiting.push_back([=, this](const Status& dialled) {
        if (!dialled.is_ok()) return done(unreachable(address, dialled));
        send(address, body, patience, done);
    });
    if (line.waiting.size() == 1) dial(address);
}

void Asker::dial(const std::string& address) {
    Hello hello;
    hello.role = Role::admin;
    auto dialled = [=, this, alive = lifetime_.watch()](Result<std::shared_ptr<Link>> link) {
        if (alive.expired()) return;
        const auto waiting = std::exchange(lines_[address].waiting, {});
        if (link) {
            lines_[address].peer = RpcPeer::create(loop_, *link, {});
        } else {
            lines_.erase(address);
        }
        for (const auto& go_on : waiting) {
            if (!alive.expired()) go_on(link.status());
        }
    };
    transport_.connect(address, hello, loop_.now() + kDialPatience, std::move(dialled));
}

void Asker::probe(const std::string& address, std::function<void(bool)> done) {
    Hello hello;
    hello.role = Role::admin;
    auto dialled = lifetime_.guard([done](Result<std::shared_ptr<Link>> link) {
        done(link.code() != Errc::timeout && link.code() != Errc::disconnected);
    });
    transport_.connect(address, hello, loop_.now() + kDialPatience, std::move(dialled));
}

void Asker::send(const std::string& address,
                 const Bytes& body,
                 Nanos patience,
                 const ApiDone& done) {
    const std::shared_ptr<RpcPeer>& peer = lines_[address].peer;
    auto answered = lifetime_.guard([=, used = std::weak_ptr(peer)](const RpcReply& reply) {
        // The machine may be gone without a word: the next question dials anew.
        const auto silent = reply.status.code() == Errc::timeout ? used.lock() : nullptr;
        if (silent && silent->calls_pending() == 0) silent->close();
        done(answer_of(address, reply, patience));
    });
    peer->call(static_cast<uint16_t>(Method::admin), body, {}, patience, std::move(answered));
}

void Asker::ask_all(const std::vector<std::string>& addresses,
                    const ApiRequest& request,
                    Nanos patience,
                    AllDone done) {
    if (addresses.empty()) {
        return loop_.post(lifetime_.guard([done] { done({}); }));
    }
    struct Round {
        std::vector<ApiAnswer> answers;
        size_t left;
        AllDone done;
    };
    const size_t count = addresses.size();
    const auto round =
        std::make_shared<Round>(Round{std::vector<ApiAnswer>(count), count, std::move(done)});
    for (size_t i = 0; i < count; ++i) {
        ask(addresses[i], request, patience, [round, i](const ApiAnswer& answer) {
            round->answers[i] = answer;
            if (--round->left == 0) round->done(round->answers);
        });
    }
}

}  // namespace lumeofs
