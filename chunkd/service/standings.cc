// SPDX-License-Identifier: Apache-2.0
#include "chunkd/service/standings.h"

#include <sstream>

#include "common/base/checksum.h"
#include "common/base/log.h"

namespace lumeofs::chunkd {
namespace {

constexpr const char* kStandingsFile = "/chunkd.volumes";
constexpr Nanos kSaveNewLeader = 200 * kMillisecond;

std::string sum_line(std::string_view text) {
    return fmt::format("sum {}\n", checksum(as_view(text)));
}

}  // namespace

Standings::Standings(Loop& loop, FileSystem& fs, std::vector<std::string> dirs, SaveLater save)
    : loop_(loop), fs_(fs), dirs_(std::move(dirs)), save_(std::move(save)) {
    for (const std::string& dir : dirs_) read(dir + kStandingsFile);
}

void Standings::read(const std::string& path) {
    const auto file = read_file(fs_, path, 128 * (kLastGroup + 1));
    const std::string_view text = file ? as_text(*file) : "";
    const std::string_view lines = text.substr(0, text.rfind("sum "));
    if (text.substr(lines.size()) != sum_line(lines)) return;
    std::istringstream words{std::string(lines)};
    uint32_t group = 0;
    for (Standing one; words >> group >> one[0] >> one[1] >> one[2] >> one[3];)
        all_[group] = std::max(all_[group], one);
}

void Standings::obey(uint32_t group, const Standing& standing) {
    Standing& known = all_[group];
    if (standing <= known) return;
    const bool is_same_leader =
        standing[0] == known[0] && standing[1] == known[1] && standing[3] == known[3];
    known = standing;
    const Nanos delay = is_same_leader ? kMinute : kSaveNewLeader;
    if (loop_.now() + delay >= due_) return;
    due_ = loop_.now() + delay;
    timer_.start(delay, [this] { save(); });
}

void Standings::set_dirs(std::vector<std::string> dirs) {
    dirs_ = std::move(dirs);
    if (all_.empty()) return;
    due_ = loop_.now();
    save();
}

void Standings::save() {
    if (std::exchange(due_, INT64_MAX) == INT64_MAX) return;
    std::string text;
    for (const auto& [group, one] : all_)
        text += fmt::format("{} {}\n", group, fmt::join(one, " "));
    text += sum_line(text);
    for (const std::string& dir : dirs_) save_(dir + kStandingsFile, as_view(text));
}

}  // namespace lumeofs::chunkd
