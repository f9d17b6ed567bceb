// SPDX-License-Identifier: Apache-2.0
// Logins in memory: who gets in, who is refused and how, and somebody on the path.
//   LUMEO_CONNECTIONS=1000000 unit_rpc -tc='*on the path*'
#include "common/rpc/conversation.h"

#include <cstdlib>

#include "common/auth/proof.h"
#include "common/rpc/padding.h"
#include "tests/unit/common/rpc/meddler.h"
#include "tests/unit/common/rpc/rpc_fixture.h"

namespace lumeofs::rpctest {
namespace {

constexpr NodeId kChunkd{101};

// One side. It hears nothing more after an error, as its connection would have ended.
struct Party {
    Bytes say() {
        Bytes all;
        View pieces[FrameWriter::kMaxPieces];
        while (status.is_ok() && speaker.gather(pieces) > 0) {
            all.insert(all.end(), pieces[0].begin(), pieces[0].end());
            speaker.sent(pieces[0].size());
        }
        return all;
    }
    void hear(View bytes) {
        if (status.is_ok()) status = feed(speaker, bytes, &frames);
    }

    Conversation speaker;
    Status status = {};
    std::vector<Frame> frames = {};
};

struct Call {
    Call(const Hello& caller,
         std::optional<auth::Pass> pass,
         std::shared_ptr<auth::Keys> keys,
         const Hello& own = hello_of(Role::metad))
        : dialler{Conversation(caller, std::move(pass))},
          listener{Conversation({own,
                                 "10.0.0.9:1",
                                 std::move(keys),
                                 [this](const Hello&) { return ++checked, Status(); },
                                 [this](uint64_t) { return ++handshakes > 0; }})} {}

    Status talk() {
        for (int round = 0; round < 2; ++round) {
            listener.hear(dialler.say());
            dialler.hear(listener.say());
        }
        return dialler.status;
    }
    // Before it has cost the listener anything.
    bool is_refused_early() {
        return !talk().is_ok() && !listener.speaker.is_open() && handshakes + checked == 0;
    }

    int checked = 0, handshakes = 0;
    Party dialler, listener;
};

const Hello kClient = hello_of(Role::client, 0);

auth::Pass pass_of(const Hello& caller, uint8_t cluster = 1) {
    if (caller.role == Role::metad) return *cluster_keys(cluster)->pass_for("", caller);
    auth::TokenKeys keys({cluster_keys(cluster)->token_for(caller.role, caller.node, 17)});
    return *keys.pass_for("", caller);
}

std::shared_ptr<auth::TokenKeys> chunkd_keys(NodeId node = kChunkd) {
    return std::make_shared<auth::TokenKeys>(
        auth::Tokens{cluster_keys()->token_for(Role::chunkd, node, 5)}, node);
}

auth::Pass ticket_of(Hello caller) {
    caller.login = {0, 17, SessionId{9}, 1'000};
    return cluster_keys()->ticket_for({kChunkd, 5, 1}, caller);
}

TEST_CASE("a dialler recognises an HTTP port, with a key and without") {
    for (const auto& pass : {std::optional<auth::Pass>(), std::optional(pass_of(kClient))}) {
        Party dialler{Conversation(kClient, pass)};
        dialler.hear(as_view("HTTP/1.1 400 Bad Request\r\n\r\n"));
        CHECK(dialler.status.code() == Errc::protocol);
        CHECK(dialler.status.text().starts_with("this is an HTTP port"));
    }
}

TEST_CASE("login: each role gets in, and the listener knows whose key it was") {
    for (Role role : kRoles) {
        const Hello caller = hello_of(role, role == Role::metad || role == Role::chunkd ? 3 : 0);
        Call metad(caller, pass_of(caller), cluster_keys());
        REQUIRE(metad.talk().is_ok());
        CHECK(metad.dialler.speaker.is_open());
        CHECK(metad.listener.speaker.peer().login == Login{1, role == Role::metad ? 0u : 17u});
        Call chunkd(caller, ticket_of(caller), chunkd_keys(), hello_of(Role::chunkd, 101));
        REQUIRE(chunkd.talk().is_ok());
        CHECK(chunkd.listener.speaker.peer().login == Login{1, 17, SessionId{9}, 1'000});
    }
}

Hello padded(Hello hello) {
    hello.features |= kPadding;
    return hello;
}

TEST_CASE("padding: a listener opens when it has come, and answers with one segment") {
    constexpr size_t kSegmentBytes = 1'448;
    for (const bool has_keys : {false, true}) {
        CAPTURE(has_keys);
        Call call(padded(kClient),
                  has_keys ? std::optional(pass_of(kClient)) : std::nullopt,
                  has_keys ? cluster_keys() : nullptr);
        REQUIRE(call.talk().is_ok());
        call.listener.speaker.set_segment_bytes(kSegmentBytes);
        call.dialler.speaker.push(padding_frame(0));
        const Bytes said = call.dialler.say();
        call.listener.hear(View(said).first(said.size() - 1));
        CHECK_FALSE(call.listener.speaker.is_open());
        call.listener.hear(View(said).last(1));
        CHECK(call.listener.speaker.is_open());
        CHECK(call.listener.frames.empty());
        call.dialler.hear(call.listener.say());
        REQUIRE(call.dialler.frames.size() == 1);
        CHECK(call.dialler.frames[0].method == kPaddingMethod);
        CHECK(call.dialler.frames[0].body.size() == kSegmentBytes);
    }
}

TEST_CASE("padding: a caller that is no longer welcome stays out") {
    Status verdict;
    const auto check = [&verdict](const Hello&) { return verdict; };
    Party dialler{Conversation(padded(kClient), std::nullopt)};
    Party listener{Conversation({hello_of(Role::metad), "", nullptr, check, {}})};
    listener.hear(dialler.say());
    dialler.hear(listener.say());
    verdict = Status(Errc::acces);
    dialler.speaker.push(padding_frame(0));
    listener.hear(dialler.say());
    CHECK(listener.status.code() == Errc::acces);
    CHECK_FALSE(listener.speaker.is_open());
}

TEST_CASE("padding: a caller that sends something else, or too much, stays out") {
    Frame first = padding_frame(1);
    SUBCASE("another method") { first.method = 7; }
    SUBCASE("too much") { first.body.resize(8 * kMaxPaddingBytes); }
    Call call(padded(kClient), std::nullopt, nullptr);
    REQUIRE(call.talk().is_ok());
    call.dialler.speaker.push(first);
    call.listener.hear(call.dialler.say());
    CHECK(call.listener.status.code() == Errc::protocol);
    CHECK_FALSE(call.listener.speaker.is_open());
}

TEST_CASE("releases: either side accepts 0.4.0, and refuses an older one with the remedy") {
    const auto of_revision_1 = [](Hello hello) {
        hello.protocol_revision = 1;
        return hello;
    };
    const Hello metad = hello_of(Role::metad);
    for (const bool has_keys : {false, true}) {
        CAPTURE(has_keys);
        const auto outcome = [has_keys](const Hello& caller, const Hello& own) {
            Call call(caller,
                      has_keys ? std::optional(pass_of(kClient)) : std::nullopt,
                      has_keys ? cluster_keys() : nullptr,
                      own);
            const Status answer = call.talk(), verdict = call.listener.speaker.last_word();
            return std::string(has_keys || verdict.is_ok() ? answer.text() : verdict.text());
        };
        constexpr std::string_view kRemedy = "upgrade that program to 0.4.0 or later";
        CHECK(outcome(padded(of_revision_1(kClient)), metad) == "");
        CHECK(outcome(kClient, padded(of_revision_1(metad))) == "");
        CHECK(outcome(of_revision_1(kClient), metad).ends_with(kRemedy));
        CHECK(outcome(kClient, of_revision_1(metad)).ends_with(kRemedy));
    }
}

TEST_CASE("login: the holder of a secret can claim nothing else") {
    const std::function<void(Hello&, auth::Pass&)> claims[] = {
        [](Hello& hello, auth::Pass&) { ++hello.node.value; },
        [](Hello& hello, auth::Pass&) { ++hello.cluster_id_low; },
        [](Hello& hello, auth::Pass&) { hello.role = kRoles[static_cast<int>(hello.role) % 4]; },
        [](Hello& hello, auth::Pass&) {
            hello.role = kRoles[(static_cast<int>(hello.role) + 1) % 4];
        },
        [](Hello& hello, auth::Pass&) {
            hello.role = kRoles[(static_cast<int>(hello.role) + 2) % 4];
        },
        [](Hello&, auth::Pass& pass) { ++pass.login.credential; },
        [](Hello&, auth::Pass& pass) { ++pass.login.generation; },
        [](Hello&, auth::Pass& pass) { ++pass.login.session.value; },
        [](Hello&, auth::Pass& pass) { ++pass.login.valid_until; },
        [](Hello&, auth::Pass& pass) { pass.secret = auth::Secret::random(); },
    };
    for (Role role : kRoles) {
        for (const auto& claim : claims) {
            CAPTURE(&claim - claims);
            Hello caller = hello_of(role, 3);
            auth::Pass pass = pass_of(caller), ticket = ticket_of(caller);
            claim(caller, pass);
            CHECK(Call(caller, pass, cluster_keys()).is_refused_early());
            claim(caller = hello_of(role, 3), ticket);
            CHECK(Call(caller, ticket, chunkd_keys(), hello_of(Role::chunkd, 101))
                      .is_refused_early());
        }
    }
}

TEST_CASE("login: a secret opens nothing but its own door") {
    const Hello chunkd = hello_of(Role::chunkd, 101), other = hello_of(Role::chunkd, 102);
    CHECK(Call(kClient, pass_of(kClient, 2), cluster_keys()).is_refused_early());
    CHECK(Call(kClient, ticket_of(kClient), cluster_keys()).is_refused_early());
    CHECK(Call(kClient, pass_of(kClient), chunkd_keys(), chunkd).is_refused_early());
    CHECK(Call(kClient, ticket_of(kClient), chunkd_keys(other.node), other).is_refused_early());
    // It has the right secret, and says that it is somebody else.
    for (const Hello& claimed : {other, hello_of(Role::metad, 101)})
        CHECK(Call(kClient, ticket_of(kClient), chunkd_keys(), claimed).talk().code() ==
              Errc::protocol);
}

TEST_CASE("login: no byte of a hello can be changed on the way [90]") {
    for (size_t at = 0; at < auth::vouched_part(HelloBytes()).size(); ++at) {
        CAPTURE(at);
        for (const bool has_proof_key : {false, true}) {
            const auth::Pass pass = pass_of(kClient);
            Call call(kClient, pass, cluster_keys());
            Bytes said = call.dialler.say();
            HelloBytes hello;
            std::copy_n(said.begin(), hello.size(), hello.begin());
            hello[at] ^= 2;
            if (has_proof_key && at < kHelloProofAt) {  // then TLS alone must notice
                auth::Signer signer(pass.secret.derive("proof"));
                std::ranges::copy(signer.sign(View(hello).first(kHelloProofAt)),
                                  &hello[kHelloProofAt]);
            }
            sum_hello(&hello);
            std::ranges::copy(hello, said.begin());
            call.listener.hear(said);
            ignore(call.talk(), "the listener may just hang up");
            CHECK(call.checked + (has_proof_key ? 0 : call.handshakes) == 0);
            CHECK_FALSE(call.dialler.speaker.is_open());
        }
    }
}

TEST_CASE("login: a recorded connection cannot be played again") {
    Call first(kClient, pass_of(kClient), cluster_keys());
    Call second(kClient, pass_of(kClient), cluster_keys());
    second.dialler.say();  // its own hello goes nowhere
    for (int round = 0; round < 2; ++round) {
        const Bytes there = first.dialler.say();
        first.listener.hear(there);
        second.listener.hear(there);
        const Bytes back = first.listener.say();
        first.dialler.hear(back);
        second.dialler.hear(back);
    }
    REQUIRE(first.dialler.speaker.is_open());
    CHECK(second.checked == 0);
    CHECK(second.listener.status.code() == Errc::protocol);
    CHECK(second.dialler.status.code() == Errc::protocol);
}

TEST_CASE("login: only the holder of a key hears why it is refused") {
    const auto keys = cluster_keys();
    int admits = 0;
    keys->gatekeeper = [&admits](const Hello&, const std::string& from) {
        return admits-- > 0 ? Status() : Status(Errc::fenced, "not from " + from + "\x1b");
    };
    const std::string by = "refused by " + describe(hello_of(Role::metad)) + ": ";
    Call holder(kClient, pass_of(kClient), keys);
    CHECK(holder.is_refused_early());
    CHECK(holder.dialler.status.to_string() ==
          by + "not from 10.0.0.9:1\\x1b (Permission denied)");  // [92]
    CHECK(Call(kClient, pass_of(kClient, 2), keys).talk().to_string() ==
          by + "it does not know our key (Permission denied)");
    admits = 1;  // it is revoked during the handshake
    Call late(kClient, pass_of(kClient), keys);
    CHECK(late.talk().code() == Errc::fenced);
    CHECK_FALSE(late.listener.speaker.is_open());
}

TEST_CASE("login: those with keys and those without") {
    Call without(kClient, std::nullopt, cluster_keys());
    CHECK(without.is_refused_early());
    CHECK(without.dialler.status.text().ends_with(
        "requires a key, but this program has none: lumeofs join"));
    CHECK(Call(kClient, pass_of(kClient), nullptr).talk().code() == Errc::nosys);

    // As an older release answers, or somebody on the path.
    Call fooled(kClient, pass_of(kClient), nullptr);
    fooled.dialler.hear(encode_hello(hello_of(Role::metad)));
    CHECK(fooled.dialler.status.code() == Errc::nosys);
    CHECK_FALSE(fooled.dialler.speaker.is_open());

    const auto keys = cluster_keys();
    keys->optional = true;
    CHECK(Call(kClient, pass_of(kClient), keys).talk().is_ok());
    CHECK(Call(kClient, pass_of(kClient, 2), keys).is_refused_early());
    Call clear(kClient, std::nullopt, keys);
    HelloBytes claim = encode_hello(kClient);
    claim[48] = 17;
    sum_hello(&claim);
    clear.listener.hear(claim);
    CHECK(clear.listener.speaker.is_open());
    CHECK(clear.listener.speaker.peer().login == Login());
}

TEST_CASE("login: bytes may come one by one") {
    for (const bool sealed : {false, true}) {
        Call call(kClient,
                  sealed ? std::optional(pass_of(kClient)) : std::nullopt,
                  sealed ? cluster_keys() : nullptr);
        for (uint64_t round = 0; round < 3; ++round) {
            if (round == 2) call.dialler.speaker.push(numbered_frame(1, 0));
            for (const uint8_t& byte : call.dialler.say()) call.listener.hear({&byte, 1});
            for (const uint8_t& byte : call.listener.say()) call.dialler.hear({&byte, 1});
        }
        REQUIRE(call.listener.frames.size() == 1);
        CHECK(is_numbered_frame(call.listener.frames[0], 1, 0));
    }
}

TEST_CASE("I24: somebody on the path can only end a connection") {
    const char* wanted = std::getenv("LUMEO_CONNECTIONS");
    const uint64_t connections = wanted ? std::strtoull(wanted, nullptr, 10) : 2'000;
    Meddler meddler(connections);
    const auth::Pass pass = pass_of(kClient);
    const auto keys = cluster_keys();
    uint64_t accepted = 0, ended = 0, wrong = 0;
    for (uint64_t connection = 0; connection < connections; ++connection) {
        Call call(kClient, pass, keys);
        Party* sides[] = {&call.dialler, &call.listener};
        uint64_t sent[2] = {};
        for (uint64_t turn = 0; turn < 8; ++turn) {
            const uint64_t way = turn % 2;
            for (int i = 0; i < 2 && sides[way]->speaker.is_open(); ++i) {
                sides[way]->speaker.push(numbered_frame(2 * connection + way, sent[way]++));
            }
            sides[1 - way]->hear(meddler.pass(sides[way]->say()));
        }
        for (uint64_t way = 0; way < 2; ++way) {
            const std::vector<Frame>& heard = sides[1 - way]->frames;
            for (uint64_t i = 0; i < heard.size(); ++i)
                wrong +=
                    i < sent[way] && is_numbered_frame(heard[i], 2 * connection + way, i) ? 0u : 1u;
            accepted += heard.size();
            ended += sides[way]->status.is_ok() ? 0u : 1u;
        }
    }
    MESSAGE(connections << " connections, " << accepted << " frames, " << ended << " errors");
    CHECK(wrong == 0);
    CHECK(accepted > connections);
    CHECK(ended > connections / 3);
}

}  // namespace
}  // namespace lumeofs::rpctest
