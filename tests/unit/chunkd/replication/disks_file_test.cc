// SPDX-License-Identifier: Apache-2.0
// The spellings of chunkd.disks.
#include "chunkd/service/disks_file.h"

#include <doctest/doctest.h>

#include <filesystem>
#include <fstream>

#include "common/base/prng.h"
#include "common/env/posix_file_system.h"

namespace lumeofs::chunkd {
namespace {

struct WrittenDisksFile {
    WrittenDisksFile() { REQUIRE(mkdtemp(dir.data()) != nullptr); }
    ~WrittenDisksFile() { std::filesystem::remove_all(dir); }

    Result<DisksFile> read(const std::string& text) {
        std::ofstream(dir + "/disks") << text;
        return DisksFile::read(fs, dir + "/disks", NodeId{102});
    }
    std::string added_by(const std::string& line) {
        const Result<DisksFile> file = read(line);
        REQUIRE(file.is_ok());
        REQUIRE(file->added.size() == 1);
        return *file->added.begin();
    }

    PosixFileSystem fs;
    std::string dir = std::filesystem::temp_directory_path() / "disks-XXXXXX";
};

TEST_CASE_FIXTURE(WrittenDisksFile, "disks file: spellings do not change what it says") {
    const std::string plain =
        read("node 102\nadded /d 3/lumeofs\nremoved /old\nbalancing\n#: class ssd /old\n")
            ->copy_text("/x");
    CHECK(plain.find("added /d 3/lumeofs\nremoved /old\nbalancing\n#: class ssd /old\n") !=
          plain.npos);
    for (uint64_t seed = 0; seed < 200; ++seed) {
        Prng random(seed);
        const auto any = [&random](const std::vector<std::string>& choices) {
            return choices[random.next() % choices.size()];
        };
        const std::string end = any({"\n", "\r\n", "\r"});
        std::string text = any({"", "\xEF\xBB\xBF"});
        const auto add = [&](const std::string& word, const std::string& value) {
            const std::string quote = value.empty() ? "" : any({"", "\"", "'"});
            text.append(any({"", " ", "\t"})).append(word).append(any({" ", "\t", "   "}));
            text.append(quote).append(value).append(quote);
            text.append(any({"", " ", "\t "}));
            if (!quote.empty() || !value.starts_with('/'))
                text.append(any({"", " # it's new", "\t#x"}));
            text.append(end);
            text.append(any({"", end, "  # note" + end, " \t" + end}));
        };
        add(any({"node", "Node"}), any({"102", "datanode-2"}));
        add(any({"added", "ADDED"}), any({"/d 3/lumeofs", "/d 3//lumeofs/"}));
        add("removed", "/old");
        add(any({"balancing", "Balancing"}), "");
        add("#: class ssd", "/old");
        CAPTURE(seed);
        CAPTURE(text);
        const Result<DisksFile> file = read(text);
        REQUIRE(file.is_ok());
        CHECK(file->copy_text("/x") == plain);
    }
}

TEST_CASE_FIXTURE(WrittenDisksFile, "disks file: odd names that it has written stay as they are") {
    CHECK(added_by("added /disk #1/lumeofs\n") == "/disk #1/lumeofs");
    CHECK(added_by("added \"/a # b\" # c\n") == "/a # b");
    CHECK(read("removed /disk #2\n")->removed == std::set<std::string>{"/disk #2"});
    DisksFile spaced{dir + "/disks", NodeId{102}, {"/data "}};
    CHECK(added_by(spaced.copy_text("/x")) == "/data ");

    CHECK(read("added /disk #1/lumeofs\n")->check_added({}).is_ok());
    CHECK(read("added /disk #2\n")->check_added({"/disk #2/"}).is_ok());
    CHECK(read("added /disk3/lumeofs # new\n")->check_added({"/disk1"}).code() == Errc::config);
}

TEST_CASE_FIXTURE(WrittenDisksFile, "disks file: an error names its line and its cause") {
    for (const auto& [text, cause] :
         {std::pair("\r\nnode 103 \r\n", ":2: the file belongs to node 103,"),
          std::pair("node two", "expected a node ID, not 'two'"),
          std::pair("add /disk3", "not 'add /disk3'"),
          std::pair("added # /disk3", "must be absolute"),
          std::pair("balancing off", "not 'balancing off'"),
          std::pair("\xFF\xFEn", "UTF-16")}) {
        const Status error = read(text).status();
        CHECK(error.code() == Errc::config);
        CHECK_MESSAGE(error.text().find(cause) != std::string::npos, error.text());
    }
}

}  // namespace
}  // namespace lumeofs::chunkd
