// SPDX-License-Identifier: Apache-2.0
#include "s3/protocol/checksum.h"

#include "common/base/text.h"
#include "s3/protocol/encoding.h"

namespace lumeofs::s3 {

Result<const ChecksumKind*> find_checksum_kind(std::string_view name) {
    if (name.empty()) return nullptr;
    const std::string lower = lower_case(name);
    for (const ChecksumKind& kind : kChecksumKinds) {
        if (lower == kind.header || lower == lower_case(kind.name)) return &kind;
    }
    return error(Code::not_implemented, "the checksum " + excerpt(name) + " is not supported");
}

Result<Checksum> checksum_in(const Fields& headers) {
    Checksum found;
    for (const ChecksumKind& kind : kChecksumKinds) {
        const std::string* value = find_field(headers, kind.header);
        if (value == nullptr) continue;
        if (found.kind) return error(Code::invalid_request, "only one checksum header is allowed");
        found = {&kind, *value};
    }
    return found;
}

}  // namespace lumeofs::s3
