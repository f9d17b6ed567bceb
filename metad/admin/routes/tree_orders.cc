// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/routes/tree_orders.h"

#include <absl/strings/str_split.h>

#include "common/base/quantities.h"
#include "common/base/words.h"
#include "metad/jobs/base/paths.h"
#include "metad/namespace/records/upkeep.h"

namespace lumeofs::metad {

Result<std::vector<std::string>> names_in(const ApiRequest& request, std::string_view key) {
    const std::string path = request.arguments[key].text();
    std::vector<std::string> names = absl::StrSplit(path, '/', absl::SkipEmpty());
    const bool has_dots = std::ranges::count(names, ".") + std::ranges::count(names, "..") > 0;
    if (!path.empty() && path.size() <= kMaxPathBytes && !has_dots) return names;
    return Status(Errc::inval,
                  fmt::format("{} must start at the root of the file system, contain no . or .., "
                              "and have at most 4096 bytes; found '{}'",
                              key,
                              path.substr(0, kMaxNameBytes)));
}

std::string path_text(const std::vector<std::string>& names) {
    return fmt::format("/{}", fmt::join(names, "/"));
}

void after_logs(Office& at, const std::vector<std::string>& names, const Task& then, InodeId root) {
    at.parts.sessions.recovery().when_done(at.leader.guarded([=, &at] {
        if (at.parts.sessions.hold_back().defers([=, &at] { after_logs(at, names, then, root); }))
            return;
        std::vector<InodeId> way{root};
        for (const std::string& name : names) {
            const std::optional<InodeId> next = at.leader.state.resolve(way.back(), name);
            if (!next) break;
            way.push_back(*next);
        }
        const Task again = [=, &at] { after_logs(at, names, then, root); };
        if (!at.parts.sessions.directories().revoke_covers({}, way, again)) then();
    }));
}

void with_path(Office& at, const ApiRequest& request, const ApiDone& done, const Found& then) {
    LFS_OR_ANSWER(const auto names, names_in(request, "path"));
    after_logs(
        at,
        names,
        [=, &at] {
            LFS_OR_ANSWER(const InodeId ino, inode_of(at.leader.state, request));
            then(ino, path_text(names));
        },
        request.root);
}

Json sums_json(const std::string& path, const Sums& sums) {
    return {{"path", path},
            {"files", sums.files},
            {"dirs", sums.dirs},
            {"bytes", sums.bytes},
            {"allocated_bytes", sums.stored()}};
}

Result<Nanos> lock_time_in(const Leader& leader, const ApiRequest& request, Nanos least) {
    constexpr Nanos kUsualMax = 90 * kDay, kMax = 36'500 * kDay;
    const std::string text = request.arguments["lock"].text();
    const Result<Nanos> span = parse_duration(text);
    if (!span || *span < least || *span > kMax) {
        return Status(Errc::inval,
                      fmt::format("lock must be a time from 1s to 36500d, such as 30d, not '{}'",
                                  text.substr(0, kMaxNameBytes)));
    }
    const auto lagging = record::TrashTime::load(leader.records());
    const Nanos lag = lagging ? std::max<Nanos>(leader.state.last_now_ns() - lagging->time, 0) : 0;
    if (*span == 0 || *span + lag <= kUsualMax || request.arguments["anyway"].flag()) return *span;
    return Status(Errc::conflict,
                  fmt::format("nobody can delete a locked snapshot, or free its space, for these "
                              "{}. To lock for more than 90 days, add --anyway",
                              time_text(*span + lag)));
}

ApiAnswer refusal(const wire::MetaReplyT& reply, const std::string& what) {
    const auto code = static_cast<Errc>(reply.errc);
    return api_error(
        Status(code, what + ": " + (reply.text.empty() ? errc_text(code) : reply.text)));
}

}  // namespace lumeofs::metad
