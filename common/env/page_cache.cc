// SPDX-License-Identifier: Apache-2.0
#include "common/env/page_cache.h"

#include <fcntl.h>
#include <unistd.h>

namespace lumeofs {

void drop_page_cache(const std::string& path) {
    const int fd = open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0) return;
    posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    close(fd);
}

}  // namespace lumeofs
