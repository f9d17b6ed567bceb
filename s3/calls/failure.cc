// SPDX-License-Identifier: Apache-2.0
#include "s3/calls/failure.h"

#include "common/base/text.h"
#include "s3/store/types.h"

namespace lumeofs::s3 {
namespace {

Code code_of_fault(store::Fault fault) {
    using store::Fault;
    switch (fault) {
        case Fault::bucket_owned:
        case Fault::bucket_exists: return Code::bucket_already_exists;
        case Fault::no_such_bucket: return Code::no_such_bucket;
        case Fault::bucket_not_empty: return Code::bucket_not_empty;
        case Fault::invalid_bucket_name: return Code::invalid_bucket_name;
        case Fault::no_such_key: return Code::no_such_key;
        case Fault::key_too_long: return Code::key_too_long;
        case Fault::invalid_key: return Code::invalid_object_name;
        case Fault::key_conflict: return Code::object_name_conflict;
        case Fault::precondition_failed: return Code::precondition_failed;
        case Fault::no_such_upload: return Code::no_such_upload;
        case Fault::invalid_part: return Code::invalid_part;
        case Fault::invalid_part_order: return Code::invalid_part_order;
        case Fault::entity_too_small: return Code::entity_too_small;
    }
    return Code::internal_error;
}

constexpr std::pair<Errc, Code> kFileSystemCodes[] = {
    {Errc::acces, Code::access_denied},
    {Errc::perm, Code::access_denied},
    {Errc::rofs, Code::access_denied},
    {Errc::dquot, Code::quota_exceeded},
    {Errc::mlink, Code::quota_exceeded},
    {Errc::noent, Code::no_such_bucket},
    {Errc::nospc, Code::insufficient_storage},
    {Errc::fbig, Code::entity_too_large},
    {Errc::nametoolong, Code::key_too_long},
    {Errc::inval, Code::invalid_argument},
    {Errc::nosys, Code::not_implemented},
    {Errc::opnotsupp, Code::not_implemented},
    {Errc::again, Code::slow_down},
    {Errc::busy, Code::slow_down},
    {Errc::timedout, Code::service_unavailable},
    {Errc::timeout, Code::service_unavailable},
    {Errc::unavailable, Code::service_unavailable},
    {Errc::disconnected, Code::service_unavailable},
    {Errc::not_leader, Code::service_unavailable},
    {Errc::stale, Code::service_unavailable},
};

}  // namespace

Failure describe_failure(const Status& status) {
    std::optional<Code> code = code_of(status);
    if (const auto fault = store::fault_of(status); fault && !code) code = code_of_fault(*fault);
    if (code) return {kind_of(*code), escape_controls(status.text())};
    for (const auto& [errc, meaning] : kFileSystemCodes) {
        if (errc == status.code()) code = meaning;
    }
    return {kind_of(code.value_or(Code::internal_error)), escape_controls(status.to_string())};
}

}  // namespace lumeofs::s3
