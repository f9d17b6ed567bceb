// SPDX-License-Identifier: Apache-2.0
// The life of the daemon: look at both sites, make the next move, and tell both how it goes.
//
// The leader at home listens to the reports of one program. Others wait until that one is silent.
// This only saves work: each step is safe with any number of programs.
// Blocking; single-thread: main. Reports leave from the loop.
#pragma once

#include "mirror/line.h"

namespace lumeofs::mirror {

// Makes the two sites a pair; home follows. If they are that pair already, nothing changes.
Status pair_sites(Line& line, uint64_t random, Nanos every);

class Rounds {
public:
    Rounds(Line& line, uint64_t program, std::string host);
    void make_one();
    // This site has no such volume, so no later round can succeed.
    bool is_volume_gone() const { return is_volume_gone_; }

private:
    Result<bool> move();  // false: there was nothing to do
    void tell(size_t at);
    void set_trouble(const std::string& trouble);
    void log_trouble(const std::string& trouble);
    void check_volume();

    Line& line_;
    const std::array<Site*, 2> sites_{&line_.home, &line_.away};
    bool is_warm_ = false, is_volume_gone_ = false;
    std::string trouble_, logged_trouble_;
    bool is_split_ = false;
    std::string checked_refusal_;
    // These belong to the loop.
    wire::MirrorReportT report_;
    std::array<wire::MirrorViewT, 2> heard_;
    std::array<Nanos, 2> told_at_ = {};  // 0: that was answered
    std::array<uint64_t, 2> writable_answers_ = {};
    Timer beat_{line_.loop};
};

}  // namespace lumeofs::mirror
