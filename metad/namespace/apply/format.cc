// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/apply/format.h"

#include <fmt/format.h>

#include <algorithm>

namespace lumeofs::metad {
namespace {

bool format_has(const FormatRow& row, const wire::CommandOpUnion& op) {
    if (const auto* directive = op.AsApplyDirective()) {
        return directive->kind <= row.last_directive ||
               directive->kind == wire::DirectiveKind::format;
    }
    const auto* change = op.AsApplyMutation();
    if (!change || !change->mutation) return op.type <= row.last_command;
    const wire::MutationT& mutation = *change->mutation;
    const auto has = [&row](const auto& one) { return one->op.type <= row.last_mutation; };
    return has(&mutation) && (!mutation.batch || std::ranges::all_of(mutation.batch->ops, has));
}

}  // namespace

uint32_t needed_format(const wire::CommandOpUnion& op) {
    uint32_t format = 0;
    while (format <= kNewestFormat && !format_has(kFormats[format], op)) ++format;
    return format;
}

Status check_known(const wire::CommandOpUnion& op, const Release& release) {
    if (needed_format(op) > release.newest_format) {
        return Status(Errc::config,
                      fmt::format("the log has a command that release {} does not know: install "
                                  "the release of the other metads",
                                  release.name));
    }
    uint64_t format = 0;
    if (const auto* founding = op.AsApplyBootstrap()) format = founding->format;
    if (const auto* rise = op.AsApplyDirective(); rise && rise->kind == wire::DirectiveKind::format)
        format = rise->amount;
    return release.check_opens(format);
}

}  // namespace lumeofs::metad
