// SPDX-License-Identifier: Apache-2.0
// Standings: the newest standing of each volume's metadata that this chunkd has obeyed
// (metad/service/old_metadata.h). That of group 0 is in the identity.
//
// File `chunkd.volumes` in each data directory, text: a line "GROUP GENERATION TERM INDEX REIGN"
// for each volume, then "sum" with the XXH3-64 of the lines before. One that is damaged is passed
// over: the other chunkds are witnesses, too. single-thread: the chunkd loop.
#pragma once

#include <map>

#include "chunkd/service/identity.h"
#include "common/env/loop.h"

namespace lumeofs::chunkd {

class Standings {
public:
    using Standing = NodeIdentity::Standing;

    Standings(Loop& loop, FileSystem& fs, std::vector<std::string> dirs, SaveLater save);

    Standing of(uint32_t group) const { return all_.contains(group) ? all_.at(group) : Standing{}; }
    uint32_t last_group() const { return all_.empty() ? 0 : all_.rbegin()->first; }
    // That of a new leader is written soon, with those of the others that a fail-over brings.
    void obey(uint32_t group, const Standing& standing);
    void save();
    void set_dirs(std::vector<std::string> dirs);  // and writes the file to them

private:
    void read(const std::string& path);

    Loop& loop_;
    FileSystem& fs_;
    std::vector<std::string> dirs_;
    const SaveLater save_;
    std::map<uint32_t, Standing> all_;
    Nanos due_ = INT64_MAX;
    Timer timer_{loop_};
};

}  // namespace lumeofs::chunkd
