// SPDX-License-Identifier: Apache-2.0
#include "metad/sessions/running_programs.h"

#include <utility>

#include "common/base/planted_bug.h"
#include "common/wire/codec.h"
#include "common/wire/method.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kInquiryRepeat = 250 * kMillisecond;

}  // namespace

bool RunningPrograms::can_answer(SessionId id) const {
    const LiveSession* session = clients_.sessions.active(id);
    return session != nullptr &&
           leader_.loop.now() < session->last_renewed + leader_.settings.client_lease;
}

bool RunningPrograms::defers(SessionId asker, InodeId ino, FileUse wanted, const Verdict& done) {
    const FileUse rival = wanted == FileUse::write ? FileUse::execute : FileUse::write;
    std::set<SessionId> users;
    for (const SessionId user : clients_.leases.users(ino, rival)) {
        if (user != asker && can_answer(user)) users.insert(user);
    }
    if (users.empty() || planted_bug("metad.program_unprotected")) return false;
    const Nanos until = leader_.loop.now() + 2 * leader_.settings.client_lease;
    inquiries_.emplace(++last_number_, Inquiry{ino, rival, until, std::move(users), done});
    leader_.loop.post(leader_.guarded([this, number = last_number_] { ask(number); }));
    return true;
}

// An earlier no of this session may still be on its way, and must not end the new use.
void RunningPrograms::admit(SessionId session, InodeId ino, FileUse use) {
    clients_.leases.set_use(session, ino, use, true);
    for (auto& [number, inquiry] : inquiries_) {
        if (inquiry.ino == ino && inquiry.use == use) inquiry.awaited.erase(session);
    }
}

void RunningPrograms::ask(uint64_t number) {
    const auto found = inquiries_.find(number);
    if (found == inquiries_.end()) return;
    Inquiry& inquiry = found->second;
    std::erase_if(inquiry.awaited, [this](SessionId id) { return !can_answer(id); });
    if (inquiry.awaited.empty() || leader_.loop.now() >= inquiry.until) return end(number);
    wire::RecallT question;
    question.ino = inquiry.ino.value;
    question.number = number;
    question.kind =
        inquiry.use == FileUse::write ? wire::RecallKind::writing : wire::RecallKind::executing;
    for (const SessionId id : inquiry.awaited) {
        question.session = id.value;
        if (const auto& peer = clients_.sessions.active(id)->peer)
            peer->push(static_cast<uint16_t>(Method::recall), wire::encode<wire::Recall>(question));
    }
    leader_.loop.after(kInquiryRepeat, leader_.guarded([this, number] { ask(number); }));
}

void RunningPrograms::answered(SessionId session, const wire::RecallAckT& answer) {
    const auto found = inquiries_.find(answer.recall);
    if (found == inquiries_.end() || !found->second.awaited.contains(session)) return;
    if (answer.in_use) return end(answer.recall);
    Inquiry& inquiry = found->second;
    clients_.leases.set_use(session, inquiry.ino, inquiry.use, false);
    inquiry.awaited.erase(session);
    if (inquiry.awaited.empty()) end(answer.recall);
}

void RunningPrograms::end(uint64_t number) {
    const Inquiry inquiry = std::move(inquiries_.extract(number).mapped());
    if (inquiry.awaited.empty()) return inquiry.done({});
    inquiry.done(Status(Errc::txtbsy,
                        inquiry.use == FileUse::write
                            ? "another client has the file open for writing"
                            : "the file is running as a program on another mount"));
}

}  // namespace lumeofs::metad
