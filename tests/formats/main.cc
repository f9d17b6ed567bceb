// SPDX-License-Identifier: Apache-2.0
// The tests of formats, the text of fixtures, and `--write`, which makes those that are missing.
//
// A fixture is a dump of files: a line "PATH SIZE" for each, then 32 bytes a line, as a place, the
// bytes and their text. Lines of zeros are left out.
#define DOCTEST_CONFIG_IMPLEMENT
#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <sstream>

#include "tests/formats/formats.h"

namespace lumeofs::formats {
namespace {

const std::string kFixtures = LUMEO_FIXTURES;
const std::string kNumbers = kFixtures + "/numbers";
const std::string kWrite = "build/bin/lumeo_formats --write";
constexpr size_t kLineBytes = 32;

const Format* const kFormats[] = {&kWire,
                                  &kMembership,
                                  &kMetadRaft,
                                  &kMetadDatabase,
                                  &kMetadTables,
                                  &kBackup,
                                  &kChunkdIdentity,
                                  &kChunkdDisk,
                                  &kChunkdFamilies,
                                  &kChunkdDisplaced,
                                  &kChunkdRecords,
                                  &kShards};

std::string path_of(const Format& format) {
    return fmt::format("{}/{}.{}", kFixtures, format.name, format.revision);
}

void save(const std::string& path, const Files& files) {
    std::ofstream out(path);
    for (const auto& [name, bytes] : files) {
        out << name << ' ' << bytes.size() << '\n';
        for (size_t at = 0; at < bytes.size(); at += kLineBytes) {
            const View line = View(bytes).subspan(at, std::min(kLineBytes, bytes.size() - at));
            if (std::all_of(line.begin(), line.end(), [](uint8_t b) { return b == 0; })) continue;
            std::string text;
            for (uint8_t b : line) text += b > 0x20 && b < 0x7F ? static_cast<char>(b) : '.';
            out << fmt::format(" {:06x} {:02x} {}\n", at, fmt::join(line, ""), text);
        }
    }
}

Files load(const std::string& path) {
    Files files;
    Bytes* bytes = nullptr;
    std::ifstream in(path);
    for (std::string line; std::getline(in, line);) {
        std::istringstream words(line);
        std::string first, second;
        words >> first >> second;
        if (line[0] != ' ') {
            bytes = &files[first];
            bytes->resize(std::stoul(second));
            continue;
        }
        const size_t at = std::stoul(first, nullptr, 16);
        REQUIRE(at + second.size() / 2 <= bytes->size());
        for (size_t i = 0; i < second.size() / 2; ++i) {
            (*bytes)[at + i] =
                static_cast<uint8_t>(std::stoul(second.substr(2 * i, 2), nullptr, 16));
        }
    }
    return files;
}

std::set<std::string> load_lines(const std::string& path) {
    std::set<std::string> lines;
    std::ifstream in(path);
    for (std::string line; std::getline(in, line);) lines.insert(line);
    return lines;
}

std::string only_in(const std::set<std::string>& a, const std::set<std::string>& b) {
    std::string lines;
    for (const std::string& line : a) {
        if (!b.contains(line)) lines += "\n    " + line;
    }
    return lines;
}

// "" if they are equal.
std::string difference(const Files& now, const Files& fixture) {
    for (const auto& [path, bytes] : now) {
        const auto found = fixture.find(path);
        if (found == fixture.end()) return path + " is new";
        const auto [a, b] =
            std::mismatch(bytes.begin(), bytes.end(), found->second.begin(), found->second.end());
        if (a != bytes.end() || b != found->second.end()) {
            return fmt::format("{} differs from byte {} on", path, a - bytes.begin());
        }
    }
    return now.size() == fixture.size() ? "" : "a file is missing";
}

TEST_CASE("what earlier releases have written is read") {
    for (const auto& entry : std::filesystem::directory_iterator(kFixtures)) {
        if (entry.path() == kNumbers) continue;
        const std::string name = entry.path().stem();
        const auto format = std::find_if(std::begin(kFormats),
                                         std::end(kFormats),
                                         [&](const Format* one) { return one->name == name; });
        INFO("This release does not find in ",
             entry.path().string(),
             " what is in it. It must read each revision that a release has written.");
        REQUIRE(format != std::end(kFormats));
        (*format)->read(load(entry.path()));
    }
}

TEST_CASE("what is written now is in a fixture") {
    for (const Format* format : kFormats) {
        const std::string path = path_of(*format);
        if (!std::filesystem::exists(path)) {
            FAIL_CHECK("There is no fixture ", path, " yet. Run: ", kWrite);
            continue;
        }
        if (!format->same_bytes) continue;
        const std::string changed = difference(format->write(), load(path));
        if (changed.empty()) continue;
        FAIL_CHECK(
            fmt::format("The format {} has changed: {}.\n"
                        "If a release has revision {}: raise {}, keep reading the old one, "
                        "and run: {}\nIf none has it: delete {} first, and run that.",
                        format->name,
                        changed,
                        format->revision,
                        format->constant,
                        kWrite,
                        path));
    }
}

TEST_CASE("numbers keep their meaning") {
    const std::set<std::string> now = numbers(LUMEO_SCHEMAS);
    const std::set<std::string> fixture = load_lines(kNumbers);
    const std::string gone = only_in(fixture, now);
    const std::string added = only_in(now, fixture);
    if (!gone.empty()) {
        FAIL_CHECK(
            fmt::format("These mean something else now, or nothing:{}\n"
                        "To another release they are what they were: put them back, and add "
                        "what is new behind them (schema/README.md).\n"
                        "If no release has them: delete {} and run: {}",
                        gone,
                        kNumbers,
                        kWrite));
    } else if (!added.empty()) {
        FAIL_CHECK("These are new:", added, "\nRun: ", kWrite);
    }
}

// Never over a fixture that is there: a release may have what is in it.
int write_missing() {
    for (const Format* format : kFormats) {
        if (!std::filesystem::exists(path_of(*format))) save(path_of(*format), format->write());
    }
    const std::set<std::string> now = numbers(LUMEO_SCHEMAS);
    if (!only_in(load_lines(kNumbers), now).empty()) return EXIT_FAILURE;  // the test says why
    std::ofstream out(kNumbers);
    for (const std::string& line : now) out << line << '\n';
    return EXIT_SUCCESS;
}

}  // namespace
}  // namespace lumeofs::formats

int main(int argc, char** argv) {
    doctest::Context context(argc, argv);
    if (argc != 2 || std::string(argv[1]) != "--write") return context.run();
    context.setAsDefaultForAssertsOutOfTestCases();  // a REQUIRE that fails ends the program
    return lumeofs::formats::write_missing();
}
