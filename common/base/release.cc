// SPDX-License-Identifier: Apache-2.0
#include "common/base/release.h"

#include <fmt/format.h>

namespace lumeofs {

Status Release::check_format(uint64_t format) const {
    if (format >= oldest_format && format <= newest_format) return ok_status();
    return Status(
        Errc::config,
        fmt::format(
            "the cluster has format {}, but release {} runs in {} to {}: {}",
            format,
            name,
            oldest_format,
            newest_format,
            format > newest_format
                ? "install the release of the other nodes. There is no "
                  "way back once an upgrade is finished"
                : "finish the upgrade to the previous release with `lumeofs upgrade finish`, or "
                  "restart all metads with this release, which raises the format"));
}

}  // namespace lumeofs
