// SPDX-License-Identifier: Apache-2.0
// XattrSet against a map, and on damaged bytes.
#include "common/base/xattr_set.h"

#include <doctest/doctest.h>

#include <map>

#include "common/base/inode_flags.h"
#include "common/base/prng.h"

namespace lumeofs {

TEST_CASE("xattr set: it always has the ACLs, and everything while it is complete") {
    const std::string_view names[] = {
        kAclName, kDefaultAclName, kCapabilityName, "user.a", "user.ab", "user.\xff", "trusted.t"};
    int complete = 0;
    for (uint64_t seed = 0; seed < 200; ++seed) {
        CAPTURE(seed);
        Prng random(seed);
        XattrSet set = XattrSet::none();
        std::map<std::string_view, std::string> model;
        for (char step = 0; step < 8; ++step) {
            const std::string_view name = names[random.below(std::size(names))];
            std::optional<View> value;
            model.erase(name);
            if (random.chance(3, 4)) value = as_view(model[name].assign(random.below(300), step));
            set = XattrSet::decode(set.with(name, value).encoded());
            complete += set.is_complete();
            REQUIRE_FALSE(set.find(kCapabilityName));
            for (const std::string_view one : names) {
                const bool is_there =
                    model.contains(one) && (set.is_complete() || is_acl_name(one));
                REQUIRE(set.find(one).has_value() == is_there);
                if (is_there) REQUIRE((as_text(*set.find(one)) == model[one]));
            }
        }
    }
    CHECK(complete > 500);
    CHECK(XattrSet::none().heap_bytes() == 0);
    CHECK_FALSE(XattrSet().with("user.a", View()).is_known());
}

TEST_CASE("xattr set: damaged bytes are rejected, or are accounted for entirely") {
    const XattrSet good = XattrSet::none().with("user.a", as_view("1")).with("user.b", View());
    int rejected = 0;
    for (uint64_t seed = 0; seed < 2'000; ++seed) {
        CAPTURE(seed);
        Prng random(seed);
        std::string bytes(good.encoded());
        bytes[random.below(bytes.size())] = static_cast<char>(random.next());
        if (random.chance(1, 2)) bytes.resize(random.below(bytes.size()));
        const XattrSet set = XattrSet::decode(bytes);
        rejected += !set.is_known();
        size_t used = 1;
        for (const std::string_view name : set.names())
            used += 3 + name.size() + set.find(name)->size();
        if (set.is_known()) REQUIRE(used == bytes.size());
    }
    CHECK(rejected > 1'000);
}

}  // namespace lumeofs
