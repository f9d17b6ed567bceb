// SPDX-License-Identifier: Apache-2.0
#include "fuse/kernel/open_reply.h"

#include <doctest/doctest.h>
#include <fcntl.h>

namespace lumeofs::fusefs {

TEST_CASE("only O_DIRECT handles that bypass the page cache write in parallel") {
    fuse_file_info info = {};
    info.flags = O_RDWR | O_DIRECT;
    CHECK(to_open_out(info).open_flags == 0);
    info.direct_io = 1;
    CHECK(to_open_out(info).open_flags == (FOPEN_DIRECT_IO | 1u << 6));
    info.flags = O_WRONLY | O_DSYNC;
    CHECK(to_open_out(info).open_flags == FOPEN_DIRECT_IO);
}

}  // namespace lumeofs::fusefs
