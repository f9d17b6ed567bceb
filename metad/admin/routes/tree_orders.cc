// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/routes/tree_orders.h"

#include "metad/jobs/base/paths.h"

namespace lumeofs::metad {

Result<std::vector<std::string>> names_in(const ApiRequest& request, std::string_view key) {
    const std::string path = request.arguments[key].text();
    std::vector<std::string> names;
    for (size_t at = 0, end = 0; at < path.size(); at = end + 1) {
        end = std::min(path.find('/', at), path.size());
        if (end > at) names.push_back(path.substr(at, end - at));
    }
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

ApiAnswer refusal(const wire::MetaReplyT& reply, const std::string& what) {
    const auto code = static_cast<Errc>(reply.errc);
    return api_error(
        Status(code, what + ": " + (reply.text.empty() ? errc_text(code) : reply.text)));
}

}  // namespace lumeofs::metad
