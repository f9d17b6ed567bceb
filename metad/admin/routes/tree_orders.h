// SPDX-License-Identifier: Apache-2.0
// Shared by the routes about trees: the way to a path, and changes without a session.
// single-thread: the metad loop.
#pragma once

#include "metad/admin/office.h"
#include "metad/service/namespace_service.h"

namespace lumeofs::metad {

// The names of an argument that is a path from the root.
Result<std::vector<std::string>> names_in(const ApiRequest& request, std::string_view key);
std::string path_text(const std::vector<std::string>& names);

// `then` is called when all that mounts have answered on the way there is in the state.
void after_logs(Office& at,
                const std::vector<std::string>& names,
                const Task& then,
                InodeId root = kRootInode);
// The same for the argument `path`, which must be there.
using Found = std::function<void(InodeId ino, const std::string& path)>;
void with_path(Office& at, const ApiRequest& request, const ApiDone& done, const Found& then);

template <typename Op>
void carry_out(Office& at, Op op, const NamespaceService::OwnDone& then) {
    wire::MutationOpUnion any;
    any.Set(std::move(op));
    at.parts.names.carry_out(std::move(any), then);
}
Json sums_json(const std::string& path, const Sums& sums);
// The argument `lock`. A long one also needs `anyway`, as nobody can shorten it.
Result<Nanos> lock_time_in(const Leader& leader, const ApiRequest& request, Nanos least);
// The error of a reply, about `what`.
ApiAnswer refusal(const wire::MetaReplyT& reply, const std::string& what);

// A list of all, or of the one path that is given. Its paths may take so many rows.
inline constexpr uint32_t kRowsForPaths = 20'000;
inline void for_all_or_one(Office& at,
                           const ApiRequest& request,
                           const ApiDone& done,
                           const Found& then) {
    request.arguments["path"].is_null() ? then({}, "") : with_path(at, request, done, then);
}

}  // namespace lumeofs::metad
