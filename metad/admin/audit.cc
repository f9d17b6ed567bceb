// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/audit.h"

#include "common/base/text.h"
#include "common/base/words.h"
#include "metad/admin/routes.h"
#include "metad/leader/porter.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kAuditedAtOnce = 1'000;
constexpr uint64_t kAuditLineMax = 1'024;

std::string result_of(const AuditRow& row) { return row.result.empty() ? "unknown" : row.result; }

// The events are bounded, so users must not push the others out. The audit file keeps every row.
bool is_job_an_event(Office& at, uint64_t key) {
    constexpr uint32_t kJobsPerKeyAndHour = 100;
    if (at.leader.loop.now() - at.jobs_counted_since >= kHour) {
        at.jobs_counted_since = at.leader.loop.now();
        at.jobs_recorded.clear();
    }
    return ++at.jobs_recorded[key] <= kJobsPerKeyAndHour;
}

}  // namespace

Router::Noted begin_audit(Leader& leader, const ApiRequest& request, const std::string& what) {
    const auto known = std::make_shared<wire::ApplyAuditT>();
    const auto propose = [&leader](wire::ApplyAuditT command, const auto& done) {
        wire::CommandOpUnion op;
        op.Set(std::move(command));
        leader.propose(std::move(op), done);
    };
    const Task end = leader.guarded([known, propose] {
        if (known->number != 0 && !known->result.empty()) propose(*known, [](const auto&) {});
    });
    wire::ApplyAuditT begun;
    begun.who = request.caller;
    begun.address = host_of(request.address);
    begun.what = what;
    propose(begun, [known, end](const Result<wire::MetaReplyT>& reply) {
        if (reply) known->number = reply->changes;
        end();
    });
    return [known, end](const std::string& result) {
        known->result = result;
        end();
    };
}

void audit_job(Office& at, const ApiRequest& request, const ApiDone& done) {
    if (request.from.login.credential != 0)
        return done(api_error(Status(Errc::perm, "only metadata servers may send this request")));
    const Json& given = request.arguments;
    const uint64_t id = given["key"].number();
    const bool is_event = given["admin"].flag() || is_job_an_event(at, id);
    const wire::CredentialT* key = at.leader.state.credential(id);
    wire::ApplyAuditT row;
    row.address = excerpt(given["address"].text());
    row.who = key ? excerpt(name_of(*key), 200) : given["admin"].flag() ? "lumeofs" : "a client";
    row.what = excerpt(given["what"].text(), 600);
    row.result = "started";
    const Event event{metad_name(at.here.self()),
                      "ORDER",
                      "",
                      fmt::format("start {}, by {} at {}", row.what, row.who, row.address)};
    const auto recorded = [=, &at](const Status& status) {
        if (is_event && status.code() != Errc::not_leader) at.here.history.record(event);
        done(status.is_ok() ? ApiAnswer{200, Json::object()} : api_error(status));
    };
    if (!at.leader.settings.keys) return recorded({});
    wire::CommandOpUnion op;
    op.Set(std::move(row));
    at.leader.propose(std::move(op), [recorded](const Result<wire::MetaReplyT>& reply) {
        recorded(reply.status());
    });
}

void list_audit(Office& at, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const uint64_t limit, request.limit());
    LFS_OR_ANSWER(const uint64_t after, request.after());
    std::vector<Json> items;
    for (const AuditRow& row : at.leader.state.audit(after, static_cast<uint32_t>(limit))) {
        items.push_back({{"number", row.number},
                         {"at", date_text(row.time)},
                         {"index", row.index},
                         {"who", row.who},
                         {"address", row.address},
                         {"order", row.what},
                         {"result", result_of(row)}});
    }
    done(api_list(items, items.size() == limit ? items.back()["number"].number() : 0));
}

Result<uint64_t> AuditFile::last_in_file() {
    const auto file = fs_.open(path_, {.read_only = true});
    if (file.code() == Errc::noent) return uint64_t{0};
    LFS_TRY(file.status());
    LFS_ASSIGN(const uint64_t size, (*file)->size());
    Bytes tail(std::min(size, kAuditLineMax));
    LFS_TRY((*file)->read_at(size - tail.size(), tail).status());
    std::string_view text = as_text(tail);
    text = text.substr(0, text.rfind('\n'));
    text.remove_prefix(text.rfind('\n') + 1);
    return parse_number(text.substr(0, text.find(' '))).value_or(0);
}

Status AuditFile::follow(ClusterReads& state, Nanos now) {
    if (!last_) {
        LFS_ASSIGN(last_, last_in_file());
    }
    std::string lines;
    uint64_t last = *last_;
    for (const AuditRow& row : state.audit(last, kAuditedAtOnce)) {
        if (row.result.empty() && std::abs(now - row.time) < kMinute) break;
        last = row.number;
        lines += fmt::format("{} {} entry {}: {} from {}: {}: {}\n",
                             row.number,
                             date_text(row.time),
                             row.index,
                             row.who,
                             row.address,
                             row.what,
                             result_of(row));
    }
    if (lines.empty()) return {};
    LFS_ASSIGN(const auto file, fs_.open(path_, {.create = true}));
    LFS_ASSIGN(const uint64_t size, file->size());
    LFS_TRY(file->write_at(size, as_view(lines)));
    last_ = last;
    return {};
}

}  // namespace lumeofs::metad
