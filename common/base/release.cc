// SPDX-License-Identifier: Apache-2.0
#include "common/base/release.h"

#include <fmt/format.h>

namespace lumeofs {

Status Release::check_format(uint64_t format) const {
    if (format >= oldest_format && format <= newest_format) return ok_status();
    return Status(
        Errc::config,
        fmt::format("the cluster has format {}, but release {} supports {} to {}: {}",
                    format,
                    name,
                    oldest_format,
                    newest_format,
                    format > newest_format ? "install the release of the other nodes. There is no "
                                             "way back once an upgrade is finished"
                                           : "upgrade all nodes to the intermediate release first, "
                                             "and run `lumeofs upgrade finish`"));
}

}  // namespace lumeofs
