// SPDX-License-Identifier: Apache-2.0
// The pure parts of s3/store. tests/system/s3/run has the rest.
#include "common/base/prng.h"
#include "doctest/doctest.h"
#include "s3/store/idle_uploads.h"
#include "s3/store/label.h"
#include "s3/store/names.h"

namespace lumeofs::s3::store {

TEST_CASE("store: an upload expires after its time, whatever the clocks say") {
    constexpr Nanos kStart = 20'000 * kDay;
    const auto days_until_expiry = [](Nanos error, Nanos added_per_day) {
        IdleUploads idle(7 * kDay);
        for (Nanos day = 0; day < 20; ++day) {
            idle.begin_sweep(day * kDay, kStart + day * kDay + error);
            if (idle.is_abandoned("upload", kStart + day * added_per_day)) return day;
        }
        return Nanos{-1};
    };
    CHECK(days_until_expiry(0, 0) == 7);
    CHECK(days_until_expiry(-400 * kDay, 0) == 7);
    CHECK(days_until_expiry(400 * kDay, 0) == 1);
    CHECK(days_until_expiry(400 * kDay, kDay) == -1);
}

TEST_CASE("store: a label keeps its stored form") {
    const Label label{Label::Kind::object, "tag", {{"k", "v"}}, {300, 300, 1}, "id"};
    CHECK(label.encode() == "\1\3tag\2id\1\1k\1v\2\2\xac\2\1\1");
    CHECK(Label::decode(label.encode() + "later fields") == label);
    CHECK(Label::decode_start("\1\3tag\2i").name == "tag");
}

TEST_CASE("store: random labels survive, and damaged ones stay within bounds") {
    Prng random(69);
    const auto text = [&random] {
        return std::string(random.below(200), static_cast<char>(random.next()));
    };
    for (int round = 0; round < 2'000; ++round) {
        CAPTURE(round);
        Label label{static_cast<Label::Kind>(random.between(1, 7)), text(), {}, {}, text()};
        while (random.chance(1, 2)) label.headers.push_back({text(), text()});
        while (random.chance(3, 4))
            label.numbers.push_back(random.chance(1, 2) ? 5 : random.next());
        std::string bytes = label.encode();
        REQUIRE(Label::decode(bytes) == label);
        REQUIRE(Label::decode(bytes.substr(0, random.below(bytes.size()))) == Label());
        bytes[random.below(bytes.size())] = '\xff';
        REQUIRE(Label::decode(bytes).numbers.size() <= kPartsMax);
    }
}

TEST_CASE("store: an accepted key is exactly its names, and none of them leads elsewhere") {
    const std::vector<std::string> pieces{"/", "/", ".", "a", "snap", "lumeofs", {'\0'}};
    Prng random(69);
    for (int round = 0; round < 20'000; ++round) {
        std::string key, joined;
        while (random.chance(5, 6)) key += pieces[random.below(pieces.size())];
        CAPTURE(key);
        const std::string path = key.ends_with('/') ? "/" + key : "/" + key + "/";
        bool is_valid = key.find('\0') == std::string::npos;
        for (const char* bad : {"//", "/./", "/../", "/.snap/", "/.lumeofs/"})
            is_valid = is_valid && path.find(bad) == std::string::npos;
        const auto names = split_key(key);
        REQUIRE(names.is_ok() == is_valid);
        if (!names) continue;
        for (const std::string& name : *names) joined += "/" + name;
        REQUIRE(joined + "/" == path);
    }
}

}  // namespace lumeofs::s3::store
