// SPDX-License-Identifier: Apache-2.0
// The language of api_test.cc. `run` has started a cluster, with a mount at ./mnt.
#pragma once

#include <doctest/doctest.h>
#include <fcntl.h>
#include <unistd.h>

#include <chrono>
#include <condition_variable>
#include <cstdlib>
#include <functional>
#include <mutex>
#include <string>
#include <vector>

#include "sdk/lumeofs.h"

namespace lumeofs::sdk_test {

inline std::string cluster(const std::string& path = "") {
    const char* metads = std::getenv("LUMEOFS_METADS");
    REQUIRE_MESSAGE(metads != nullptr, "tests/system/sdk/run api starts this program");
    return metads + (path.empty() ? "" : ":" + path);
}
inline bool shell(const std::string& command) { return std::system(command.c_str()) == 0; }
inline bool said(const std::string& words) {
    return std::string(lumeofs_last_error()).find(words) != std::string::npos;
}
inline std::string pattern(size_t size) {
    std::string bytes(size, 0);
    for (size_t at = 0; at < size; ++at) bytes[at] = static_cast<char>(at + at / 4099);
    return bytes;
}

// A connection, with calls that a test needs only on its way.
struct Connected {
    explicit Connected(const std::string& path, const char* key = {}, const char* options = {})
        : fs(lumeofs_connect(cluster(path).c_str(), key, options)) {
        REQUIRE_MESSAGE(fs > 0, std::string(lumeofs_last_error()));
    }
    ~Connected() { lumeofs_disconnect(fs); }
    Connected(const Connected&) = delete;
    Connected& operator=(const Connected&) = delete;

    int64_t put(const char* path, const std::string& bytes, uint32_t mode = 0644) const {
        const lumeofs_file file = lumeofs_open(fs, path, O_WRONLY | O_CREAT | O_TRUNC, mode);
        if (file < 0) return file;
        const int64_t written = lumeofs_write(fs, file, bytes.data(), bytes.size(), 0);
        const int64_t closed = lumeofs_close(fs, file);
        return written < 0 ? written : closed;
    }
    std::string content(lumeofs_file file, size_t most = 4096) const {
        std::string bytes(most, 0);
        const int64_t size = file < 0 ? file : lumeofs_read(fs, file, bytes.data(), most, 0);
        return size < 0 ? "error " + std::to_string(-size) : bytes.substr(0, size_t(size));
    }
    std::string get(const char* path, size_t most = 4096) const {
        const lumeofs_file file = lumeofs_open(fs, path, O_RDONLY, 0);
        std::string bytes = content(file, most);
        lumeofs_close(fs, file);
        return bytes;
    }
    lumeofs_attr attr(const char* path, int flags = 0) const {
        lumeofs_attr found = {};
        CHECK_MESSAGE(lumeofs_stat(fs, path, flags, &found) == 0, std::string(path));
        return found;
    }

    const lumeofs_fs fs;
};

// Returns its path. The mount makes it, and may still have it in memory only.
inline std::string new_directory(const std::string& name) {
    REQUIRE(shell("mkdir -m 777 mnt/" + name));
    return "/" + name;
}

// The results of callbacks: give `Results::take` and the object.
class Results {
public:
    static void take(void* arg, int64_t result) {
        auto& self = *static_cast<Results*>(arg);
        if (self.first_do) self.first_do(result);
        std::lock_guard lock(self.mutex_);
        self.all_.push_back(result);
        self.changed_.notify_all();
    }
    // Waits until there are so many.
    std::vector<int64_t> of(size_t count) {
        std::unique_lock lock(mutex_);
        const auto enough = [&] { return all_.size() >= count; };
        REQUIRE(changed_.wait_for(lock, std::chrono::seconds(90), enough));
        return all_;
    }
    // Of the call that has just returned `begun`.
    int64_t next(int64_t begun) {
        REQUIRE(begun == 0);
        const size_t at = seen_++;
        return of(at + 1).at(at);
    }

    std::function<void(int64_t)> first_do;

private:
    std::mutex mutex_;
    std::condition_variable changed_;
    std::vector<int64_t> all_;
    size_t seen_ = 0;
};

}  // namespace lumeofs::sdk_test
