// SPDX-License-Identifier: Apache-2.0
// The attributes that programs see.
#include "fuse/kernel/convert.h"

#include <doctest/doctest.h>
#include <sys/stat.h>

#include <cstring>

#include "fuse/kernel/device.h"

namespace lumeofs::fusefs {
namespace {

TEST_CASE("an incomplete file looks neither empty nor newer than its source") {
    for (const bool is_incomplete : {false, true}) {
        client::Attr attr;
        attr.mtime = FileTime::of(5 * kSecond + 7);
        attr.flags = is_incomplete ? InodeFlags::kDataPending : 0;
        struct statx extended = {};
        std::memcpy(&extended, &statx_reply(attr)[32], sizeof extended);
        CHECK(to_stat(attr).st_size == (is_incomplete ? 1 : 0));
        CHECK(to_stat(attr).st_mtim.tv_sec == (is_incomplete ? 0 : 5));
        CHECK(extended.stx_mtime.tv_sec == (is_incomplete ? 0 : 5));
        CHECK(extended.stx_mtime.tv_nsec == (is_incomplete ? 0 : 7));
    }
}

}  // namespace
}  // namespace lumeofs::fusefs
