// SPDX-License-Identifier: Apache-2.0
// commit_load create|rename|unlink COUNT DIRECTORY...: changes COUNT empty files in each
// directory, with one thread for each. Each operation takes the files that the one before it left.
// Prints the elapsed seconds and its own processor seconds.
#include <fcntl.h>
#include <unistd.h>

#include <ctime>
#include <map>
#include <string>
#include <thread>
#include <vector>

#include "bench/commit/require.h"
#include "bench/monotonic_seconds.h"

namespace {

using Operation = bool (*)(const std::string& path);

bool create_file(const std::string& path) {
    const int descriptor = open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL, 0644);
    return descriptor >= 0 && close(descriptor) == 0;
}

bool rename_file(const std::string& path) {
    return rename(path.c_str(), (path + 'r').c_str()) == 0;
}
bool unlink_file(const std::string& path) { return unlink((path + 'r').c_str()) == 0; }

void change_files(Operation operation, long count, const std::string& directory) {
    for (long number = 0; number < count; ++number) {
        const std::string path = directory + "/f" + std::to_string(number);
        lumeofs::commit::require(operation(path), path.c_str());
    }
}

}  // namespace

int main(int argc, char** argv) {
    const std::map<std::string, Operation> operations = {
        {"create", create_file}, {"rename", rename_file}, {"unlink", unlink_file}};
    const long count = argc > 3 ? std::strtol(argv[2], nullptr, 10) : 0;
    if (count < 1 || !operations.contains(argv[1])) {
        std::fputs("usage: commit_load create|rename|unlink COUNT DIRECTORY...\n", stderr);
        return 2;
    }
    const double began = lumeofs::monotonic_seconds();
    const std::clock_t used_before = std::clock();
    std::vector<std::thread> threads;
    threads.reserve(size_t(argc));
    for (int i = 3; i < argc; ++i)
        threads.emplace_back(change_files, operations.at(argv[1]), count, argv[i]);
    for (std::thread& thread : threads) thread.join();
    const double used_seconds = double(std::clock() - used_before) / CLOCKS_PER_SEC;
    std::printf("%f %f\n", lumeofs::monotonic_seconds() - began, used_seconds);
}
