// SPDX-License-Identifier: Apache-2.0
#include "s3/store/types.h"

namespace lumeofs::s3::store {

constexpr int kFirstFaultCode = 50'000;  // above every Errc; these codes stay inside the gateway

Status failure(Fault fault, std::string_view message) {
    return {static_cast<Errc>(kFirstFaultCode + static_cast<int>(fault)), message};
}

Status unmet_condition(std::string_view header) {
    return failure(Fault::precondition_failed,
                   "The object does not meet the condition " + std::string(header));
}

std::optional<Fault> fault_of(const Status& status) {
    const int number = static_cast<int>(status.code()) - kFirstFaultCode;
    if (number < 0 || number > UINT8_MAX) return std::nullopt;
    return static_cast<Fault>(number);
}

}  // namespace lumeofs::s3::store
