// SPDX-License-Identifier: Apache-2.0
#include "cli/call.h"

#include <doctest/doctest.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>

#include "cli/dev_layout.h"

using namespace lumeofs;
using namespace lumeofs::cli;

TEST_CASE("a silent test cluster is named, unless the user chose it") {
    std::string home = std::filesystem::temp_directory_path() / "lumeofs-home-XXXXXX";
    REQUIRE(mkdtemp(home.data()) != nullptr);
    const std::string own_home = std::getenv("HOME") ? std::getenv("HOME") : "";
    setenv("HOME", home.c_str(), 1);
    const std::string dir = default_dev_dir();
    std::filesystem::create_directory(dir);
    REQUIRE(store_shape(dir, {}).is_ok());
    const auto complaint = [](const Json& given) {
        const int saved = dup(STDERR_FILENO), file = memfd_create("errors", 0);
        dup2(file, STDERR_FILENO);
        Call(given, {}).complain(api_error(503, "no_leader", "no metad responds", ""));
        dup2(saved, STDERR_FILENO);
        char text[1000] = "";
        std::ignore = pread(file, text, sizeof text - 1, 0);
        for (const int fd : {saved, file}) close(fd);
        return std::string(text);
    };
    CHECK(complaint({}).find("test cluster in " + dir) != std::string::npos);
    CHECK(complaint({}).find("lumeofs dev down --purge") != std::string::npos);
    CHECK(complaint({{"dir", dir}}) == "lumeofs: no metad responds\n");
    setenv("HOME", own_home.c_str(), 1);
    std::filesystem::remove_all(home);
}
