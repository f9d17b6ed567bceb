// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/name_history.h"

#include <fmt/format.h>

namespace lumeofs::sim {
namespace {

std::string text_of(const NameHistory::State& state) {
    std::string text;
    for (const auto& [name, ino] : state.names) {
        const NameHistory::File& file = state.files.at(ino);
        text += fmt::format(" {}/{}={}({:o}, {}{})",
                            name.first.value,
                            name.second,
                            ino.value,
                            file.mode,
                            file.size,
                            file.whole ? " whole" : "");
    }
    return text;
}

std::string text_of(const NameHistory::Look& look) {
    return fmt::format("at {:.3f} s {} client saw {}/{} as inode {} ({:o}, {})",
                       static_cast<double>(look.at) / 1e9,
                       look.by_other ? "another" : "its own",
                       look.name.first.value,
                       look.name.second,
                       look.ino.value,
                       look.file.mode,
                       look.file.size);
}

}  // namespace

void NameHistory::end(InodeId made) {
    answered_ = states_.size() - 1;
    State& state = states_.back();
    if (const auto file = state.files.extract(kUnknown)) state.files[made] = file.mapped();
    for (auto& [name, ino] : state.names) {
        if (ino == kUnknown) ino = made;
    }
}

void NameHistory::seen(Look look) {
    look.last = states_.size() - 1;
    look.first_if_lost = look.by_other && expired_ ? std::min(look.first, synced_) : look.first;
    looks_.push_back(std::move(look));
}

bool NameHistory::shows(const State& state, const Look& look, bool with_size) {
    if (look.name.first) {
        const auto there = state.names.find(look.name);
        if (there == state.names.end()) return !look.ino;
        return there->second == look.ino || (there->second == kUnknown && look.ino);
    }
    const auto file = state.files.find(look.ino);
    return file == state.files.end() || (file->second.mode == look.file.mode &&
                                         (!with_size || file->second.size == look.file.size));
}

bool NameHistory::any_shows(size_t first, size_t last, const Look& look, bool with_size) const {
    for (size_t i = last + 1; i > first; --i) {
        if (shows(states_[i - 1], look, with_size)) return true;
    }
    return false;
}

bool NameHistory::is_left(const State& state, const State& found, bool lost) {
    return std::ranges::equal(state.names, found.names, [&](const auto& ours, const auto& theirs) {
        const File &file = state.files.at(ours.second), &now = found.files.at(theirs.second);
        return ours.first == theirs.first &&
               (ours.second == theirs.second || ours.second == kUnknown) && file.mode == now.mode &&
               (file.size == now.size || (lost && !file.whole));
    });
}

std::string NameHistory::check(const State& found, bool lost) const {
    std::vector<size_t> left;
    for (size_t i = lost ? synced_ : answered_; i < states_.size(); ++i) {
        if (is_left(states_[i], found, lost)) left.push_back(i);
    }
    if (left.empty()) {
        return fmt::format("N3: no prefix:{}; synced:{}; last:{}",
                           text_of(found),
                           text_of(states_[synced_]),
                           text_of(states_.back()));
    }
    for (const Look& look : looks_) {
        if (!any_shows(std::min(lost ? look.first_if_lost : look.first, left.front()),
                       look.last,
                       look,
                       !lost))
            return "I7: " + text_of(look) + ", when there was" + text_of(states_[look.first]);
        if (look.by_other && !any_shows(0, std::min(look.last, left.back()), look, false))
            return "N3: " + text_of(look) + ", and that is lost:" + text_of(found);
    }
    return "";
}

}  // namespace lumeofs::sim
