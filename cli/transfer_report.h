// SPDX-License-Identifier: Apache-2.0
// TransferReport: counts what a copy or a comparison has done, shows a progress bar on a terminal,
// and prints the outcome. Thread-safe until finish().
#pragma once

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <mutex>
#include <thread>

#include "cli/format.h"
#include "cli/process.h"
#include "cli/stream_sum.h"
#include "cli/tree_compare.h"

namespace lumeofs::cli {

inline std::string words_of(const Status& error) {
    const std::string meaning = errc_text(error.code()), text(error.text());
    if (error.code() == Errc::canceled && !text.empty()) return std::string(error.text());
    if (text.empty() || text.ends_with(meaning) || error.code() >= Errc::not_leader)
        return error.to_string();
    return meaning + ": " + text;
}

class TransferReport final : public CompareObserver {
public:
    explicit TransferReport(const char* verb)
        : verb_(verb), shown_(isatty(2) == 1), start_(time_now()) {}

    // Finds the length of the progress bar, while the work goes on. `tree` must outlive the report.
    void measure(FileTree& tree, const std::string& path) {
        if (!shown_) return;
        measurer_ = std::jthread([this, &tree, path](const std::stop_token& stop) {
            const uint64_t bytes = bytes_at(tree, {path}, stop);
            const std::lock_guard lock(mutex_);
            total_bytes_ = bytes;
        });
    }
    void file_done() override {
        const std::lock_guard lock(mutex_);
        ++files_;
        show_progress();
    }
    void copied(uint64_t hole, View data) override {
        const std::lock_guard lock(mutex_);
        bytes_ += hole + data.size();
        show_progress();
        if (summed_.empty()) return;
        sum_.add_zeros(hole);
        sum_.add(data);
    }
    void failed(const std::string& path, const Status& why) override {
        problem(path + ": " + words_of(why));
    }
    // The copy is of this one file.
    void show_checksum_of(const std::string& path) { summed_ = path; }
    void problem(const std::string& text) override {
        const std::lock_guard lock(mutex_);
        problems_.push_back(text);
    }

    uint64_t file_count() const { return files_; }

    // Prints the outcome, in JSON with the fields of `more`; the exit status.
    int finish(bool as_json, const Json& more = Json::object()) {
        if (shown_) std::fputs("\r\033[K", stderr);
        std::ranges::sort(problems_);
        if (as_json) {
            Json out = {{"action", verb_},
                        {"files", files_},
                        {"bytes", bytes_},
                        {"bytes_per_second", speed(time_now())},
                        {"problems", std::vector<Json>(problems_.begin(), problems_.end())}};
            print(out.merge(more).indented() + "\n");
        } else {
            for (const std::string& text : problems_) {
                std::fprintf(stderr, "lumeofs: %s\n", printable(text).c_str());
            }
            if (!summed_.empty() && problems_.empty())
                print(format("{} {}, checksum {:016x}\n",
                             printable(summed_),
                             size_text(bytes_),
                             sum_.result()));
            print(format("{}: {}, {}, {}/s, {}\n",
                         verb_,
                         count_text(files_, "file"),
                         size_text(bytes_),
                         size_text(speed(time_now())),
                         count_text(problems_.size(), "problem")));
        }
        return problems_.empty() ? 0 : 1;
    }

private:
    static uint64_t bytes_at(FileTree& tree, const TreePath& place, const std::stop_token& stop) {
        const Result<TreeEntry> entry = tree.find(place, !place.directory);
        if (!entry || place.path.size() >= kMaxPathBytes) return 0;
        // The further names of a file are not copied.
        if (S_ISREG(entry->attr.mode))
            return entry->attr.size / (place.directory ? std::max(entry->attr.nlink, 1U) : 1);
        if (!S_ISDIR(entry->attr.mode)) return 0;
        const Result<std::vector<std::string>> names = tree.list(*entry);
        uint64_t bytes = 0;
        for (size_t i = 0; names && i < names->size() && !stop.stop_requested(); ++i)
            bytes += bytes_at(tree, place_in(*entry, (*names)[i]), stop);
        return bytes;
    }

    void show_progress() {
        constexpr double kBarColumns = 30;
        const Nanos now = time_now();
        if (!shown_ || now - last_shown_ < 100 * kMillisecond) return;
        last_shown_ = now;
        const auto total = static_cast<double>(std::max(total_bytes_, bytes_));
        const double share = total_bytes_ == 0 ? 0 : static_cast<double>(bytes_) / total;
        fmt::print(stderr,
                   "\r\033[K[{:<30}] {:3.0f} % {}, {}, {}/s",
                   std::string(static_cast<size_t>(share * kBarColumns), '#'),
                   share * 100,
                   count_text(files_, "file"),
                   size_text(bytes_),
                   size_text(speed(now)));
    }

    uint64_t speed(Nanos now) const {
        const double seconds = static_cast<double>(std::max<Nanos>(now - start_, 1)) / 1e9;
        return static_cast<uint64_t>(static_cast<double>(bytes_) / seconds);
    }

    const char* verb_;
    const bool shown_;
    const Nanos start_;
    std::mutex mutex_;
    Nanos last_shown_ = 0;
    std::string summed_;
    StreamSum sum_;
    uint64_t files_ = 0, bytes_ = 0, total_bytes_ = 0;
    std::vector<std::string> problems_;
    std::jthread measurer_;
};

}  // namespace lumeofs::cli
