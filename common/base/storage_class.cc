// SPDX-License-Identifier: Apache-2.0
#include "common/base/storage_class.h"

#include <fmt/format.h>

namespace lumeofs {

std::string StorageClass::text() const {
    std::string name;
    for (uint64_t rest = value; rest != 0; rest /= kDigits.size())
        name.insert(name.begin(), kDigits[rest % kDigits.size()]);
    return name;
}

Result<StorageClass> parse_storage_class(std::string_view name) {
    if (!name.empty() && name.size() <= StorageClass::kLengthMax && name.front() >= 'a' &&
        name.find_first_not_of(StorageClass::kDigits.substr(1)) == name.npos)
        return StorageClass::of(name);
    return Status(Errc::inval,
                  fmt::format("expected a storage class such as ssd: up to {} lower-case letters, "
                              "digits and hyphens, starting with a letter; found '{}'",
                              StorageClass::kLengthMax,
                              name));
}

}  // namespace lumeofs
