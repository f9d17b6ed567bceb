// SPDX-License-Identifier: Apache-2.0
// The order of keys in a directory whose names need not be UTF-8.
#include "s3/store/key_order.h"

#include <doctest/doctest.h>
#include <sys/stat.h>

#include <set>

#include "common/base/prng.h"
#include "common/base/text.h"

namespace lumeofs::s3::store {
namespace {

struct SortedDirectory {
    KeyOrder::Read reader(size_t page_size) {
        return [this, page_size](const std::string& from, bool) -> Result<client::SortedPage> {
            ++requests;
            client::SortedPage page;
            auto next = sort_keys.lower_bound(from);
            for (; next != sort_keys.end() && page.entries.size() < page_size; ++next) {
                client::FoundEntry& entry = page.entries.emplace_back();
                entry.name = next->substr(0, next->find('/'));
                entry.attr.mode = next->ends_with('/') ? S_IFDIR : S_IFREG;
            }
            if (next != sort_keys.end()) page.next = page.entries.back().sort_key() + '\0';
            return page;
        };
    }
    std::set<std::string> sort_keys;
    size_t requests = 0;
};

std::string random_name(Prng& random) {
    constexpr const char* kPieces[] = {"a",
                                       "-",
                                       "é",
                                       "日",
                                       "한",
                                       "\xe9",
                                       "\xe6\x97",
                                       "\x80",
                                       "\xff",
                                       "\U0010fee9",
                                       "\U0010ffff",
                                       "\xf4",
                                       "\U0010ff00"};
    std::string name;
    for (uint64_t left = random.between(1, 4); left > 0; --left)
        name += kPieces[random.below(std::size(kPieces))];
    return name;
}

TEST_CASE("key order: entries ascend by their keys, from any start and across jumps") {
    for (uint64_t seed = 0; seed < 1'500; ++seed) {
        CAPTURE(seed);
        Prng random(seed);
        SortedDirectory directory;
        std::set<std::string> keys;
        for (uint64_t left = random.below(60); left > 0; --left) {
            const std::string name = random_name(random) + (random.chance(1, 4) ? "/" : "");
            directory.sort_keys.insert(name);
            keys.insert(bytes_to_unicode(name));
        }
        const KeyOrder::Read read = directory.reader(random.between(1, 9));
        std::optional<KeyOrder> order;
        for (std::string least;;) {
            if (!order || random.chance(1, 4)) {  // the next page of a listing
                order.emplace(read, random.between(1, 20));
                if (random.chance(1, 4)) order->add(*read("", false));
            }
            if (random.chance(1, 12)) {  // a marker, or the end of a common prefix
                const std::string name = random_name(random);
                const std::string targets[] = {
                    name, bytes_to_unicode(name), bytes_to_unicode(name) + '\xff'};
                least = std::max(least, targets[random.below(3)]);
            }
            const auto expected = keys.lower_bound(least);
            const std::optional<KeyOrder::Entry> entry = *order->next(least);
            REQUIRE(entry.has_value() == (expected != keys.end()));
            if (!entry) break;
            REQUIRE(entry->key == *expected);
            REQUIRE(bytes_to_unicode(entry->found.sort_key()) == entry->key);
            least = entry->key + '\0';
        }
    }
}

TEST_CASE("key order: a page in the middle of valid names reads no earlier ones") {
    SortedDirectory directory;
    for (int number = 1'000; number < 2'000; ++number)
        directory.sort_keys.insert("日本" + std::to_string(number));
    KeyOrder order(directory.reader(10));
    for (int number = 1'500; number < 1'510; ++number)
        REQUIRE(order.next("日本1500")->value().key == "日本" + std::to_string(number));
    CHECK(directory.requests == 1);
}

TEST_CASE("key order: names that are not UTF-8 are read a few times, however many there are") {
    constexpr size_t kNames = 2'000, kPage = 20;
    for (const auto& [before, after] : {std::pair{"caf\xe9 ", ""},
                                        {"", " caf\xe9"},
                                        {"m\xfcller ", "\xe4"},
                                        {"\xf4\xee\xf2\xee ", ""}}) {
        const std::string pattern = bytes_to_unicode(std::string(before) + after);
        CAPTURE(pattern);
        SortedDirectory directory;
        for (size_t number = 0; number < kNames; ++number)
            directory.sort_keys.insert(before + std::to_string(number) + after);
        std::optional<KeyOrder> order;
        std::string least;
        size_t count = 0;
        for (const std::string& name : directory.sort_keys) {
            if (count++ % (5 * kPage) == 0) order.emplace(directory.reader(kPage), kPage);
            REQUIRE(order->next(least)->value().key == bytes_to_unicode(name));
            least = bytes_to_unicode(name) + '\0';
        }
        CHECK(directory.requests <= 4 * kNames / kPage);
    }
}

}  // namespace
}  // namespace lumeofs::s3::store
