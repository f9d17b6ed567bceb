// SPDX-License-Identifier: Apache-2.0
// Journal: a bounded set of time-stamped lines that survives a restart.
//
// Adding a line twice has no effect, so metads converge by copying each other's lines in any order.
// A full journal evicts the line whose time is farthest from now. Age alone evicts nothing, so a
// wrong clock costs only as many lines as are added while it is wrong.
//
// Format: PATH holds "\nCHECKSUM TIME TEXT" for each line, in order of arrival. TIME is in decimal
// nanoseconds, and CHECKSUM is 16 hex digits over "TIME TEXT". When PATH has `capacity` lines, it
// replaces PATH.old. Nothing is synced: loading skips torn or damaged lines, and the leading
// newline keeps them apart from later ones.
// single-thread: the metad loop.
#pragma once

#include <map>
#include <string>

#include "common/base/limits.h"
#include "common/env/file_system.h"

namespace lumeofs::metad {

class Journal {
public:
    struct Line {
        Nanos at = 0;  // wall clock
        std::string text = {};

        auto operator<=>(const Line&) const = default;
    };
    using Lines = std::map<Line, uint64_t>;  // with the number of its arrival

    Journal(std::string_view name, size_t capacity) : name_(name), capacity_(capacity) {}
    Journal(const Journal&) = delete;
    Journal& operator=(const Journal&) = delete;

    // Loads DIR/NAME. Without this call, the journal is in memory only.
    void open(FileSystem& fs, const std::string& dir, Nanos now);
    // Ignores a line with a newline or a negative time.
    void add(Line line, Nanos now);
    // Appends the new lines to the file. After a failure, the next call tries them again.
    Status flush();

    std::string_view name() const { return name_; }
    const Lines& lines() const { return lines_; }
    const std::map<uint64_t, const Line*>& by_arrival() const { return by_arrival_; }

private:
    size_t load(const std::string& path, Nanos now);
    Status append_some();

    const std::string_view name_;
    const size_t capacity_;
    Lines lines_;
    std::map<uint64_t, const Line*> by_arrival_;
    uint64_t arrivals_ = 0, flushed_ = 0;
    FileSystem* fs_ = nullptr;
    std::string path_;
    size_t lines_in_file_ = 0;
};

}  // namespace lumeofs::metad
