// SPDX-License-Identifier: Apache-2.0
// RetainedPages as a table: events, and which pages an open may keep afterwards.
#include "client/inode/retained_pages.h"

#include <doctest/doctest.h>

#include <functional>

namespace lumeofs::client::retained_pages_test {
namespace {

using Event = std::function<void(RetainedPages&)>;
using Ranges = std::vector<std::pair<uint64_t, uint64_t>>;  // from and to

constexpr uint64_t kSize = 1'000, kEnd = kFileSizeLimit;
constexpr PageVersion kFirst{7, kSize};

Event began(PageVersion now) {
    return [=](RetainedPages& pages) { pages.lease_began(now); };
}
Event ended(std::optional<PageVersion> committed) {
    return [=](RetainedPages& pages) { pages.lease_ended(committed); };
}
Event written(uint64_t from, uint64_t to) {
    return [=](RetainedPages& pages) { pages.written({from, to - from}, kSize); };
}
const Event kFill = &RetainedPages::filled;
const Event kDrop = [](RetainedPages& pages) { pages.outdated_dropped(pages.changes()); };
const Event kEarlierDrop = [](RetainedPages& pages) {
    pages.outdated_dropped(pages.changes() - 1);
};

TEST_CASE("retained pages: they are current only if the file was at most appended to") {
    struct Row {
        std::vector<Event> events;
        bool is_current;
        Ranges outdated = {};
    };
    const std::vector<Row> table = {
        {{}, false},
        {{began(kFirst)}, false},
        {{kFill}, true},
        {{kFill, &RetainedPages::invalidated}, false},
        {{kFill, ended(kFirst)}, false},
        {{kFill, ended(kFirst), began(kFirst)}, true},
        {{kFill, ended(std::nullopt), began(kFirst)}, false},
        {{kFill, ended(kFirst), began({8, kSize})}, false},
        {{kFill, ended(kFirst), began({8, kSize}), ended(kFirst), began(kFirst)}, false},
        {{kFill, ended(kFirst), began({7, kSize - 1})}, false},
        {{kFill, ended(kFirst), began({7, kSize + 1})}, true, {{kSize, kEnd}}},
        {{kFill, ended(kFirst), written(0, 1), began(kFirst)}, false},

        {{kFill, written(10, 20), written(20, 30), written(5, 6)}, true, {{10, 30}, {5, 6}}},
        {{kFill, written(900, kSize)}, true, {{900, kEnd}}},
        {{kFill, written(10, 20), kDrop}, true},
        {{kFill, written(10, 20), kEarlierDrop}, true, {{10, 20}}},
        {{kFill, written(10, 20), ended({{8, kSize}}), began({8, kSize})}, true, {{10, 20}}},
    };
    for (size_t row = 0; row < table.size(); ++row) {
        CAPTURE(row);
        RetainedPages pages;
        for (const Event& event : table[row].events) event(pages);
        Ranges outdated;
        for (const DataRange& range : pages.outdated())
            outdated.emplace_back(range.offset, range.end());
        CHECK(pages.is_current() == table[row].is_current);
        CHECK(outdated == table[row].outdated);
    }
}

TEST_CASE("retained pages: their version ends before the first outdated byte") {
    RetainedPages pages;
    CHECK(!pages.version(kFirst));
    pages.filled();
    CHECK(!pages.version(std::nullopt));
    CHECK(pages.version(kFirst) == kFirst);
    for (uint64_t at = 100'000; at > 10; at -= 2) pages.written({at, 1}, kEnd);
    CHECK(pages.outdated().size() < 2'000);
    CHECK(pages.version(kFirst) == PageVersion{7, 12});
}

}  // namespace
}  // namespace lumeofs::client::retained_pages_test
