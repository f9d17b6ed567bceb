// SPDX-License-Identifier: Apache-2.0
#include "mirror/ledger.h"

#include <fmt/format.h>

#include <sstream>

namespace lumeofs::mirror {

using client::Opened;
using client::Vfs;

Ledger::~Ledger() {
    if (handle_ != 0) line_.close(site_, handle_);
}

Status Ledger::open(InodeId dir, const std::string& name, bool to_write) {
    const auto found = line_.call<client::Attr>(site_, &Vfs::lookup, dir, name);
    if (found.code() == Errc::noent && !to_write) return {};
    if (found.code() != Errc::noent) LFS_TRY(found);
    LFS_ASSIGN(const Opened file,
               to_write ? line_.call<Opened>(
                              site_, &Vfs::create, dir, name, 0600u, 2 | client::OpenMode::kAppend)
                        : line_.call<Opened>(site_, &Vfs::open, found->ino, 0u));
    handle_ = file.handle;
    writes_ = to_write;
    std::string text;
    for (;;) {
        LFS_ASSIGN(client::ReadData more,
                   line_.call<client::ReadData>(site_, &Vfs::read, handle_, text.size(), 1u << 20));
        if (more.size == 0) break;
        more.join();
        text += as_text(more.parts[0].view());
    }
    std::istringstream lines(text);
    for (std::string one; std::getline(lines, one, '\0');) {
        std::istringstream words(one);
        char state = 0;
        InodeId ino, copy;
        Name at;
        if (!(words >> state >> ino.value >> copy.value >> at.dir.value) || words.get() != ' ')
            return Status(Errc::corrupt, "it is damaged. Remove it to compare everything again");
        std::getline(words, at.name, '\0');
        take(state, ino, copy, at);
    }
    return {};
}

void Ledger::take(char state, InodeId ino, InodeId copy, const Name& at) {
    if (!ino) {
        std::istringstream words(at.name);
        uint64_t version = 0;
        Name name;
        words >> ino.value >> version >> name.dir.value;
        std::getline(words.ignore(), name.name, '\0');
        attempts_[{ino, name}] = version;
        return;
    }
    // Release 0.2.0 also wrote 'p', and only for items that it had taken.
    (state == 'b' ? begun_ : taken_.items).emplace(ino, at);
    if (copy) taken_.copies[ino] = copy, originals_[copy] = ino;
}

Status Ledger::note(char state, const Item& item, InodeId copy) {
    take(state, item.ino, copy, item.at);
    if (!writes_) return {};
    const std::string text = fmt::format(
        "{} {} {} {} {}", state, item.ino.value, copy.value, item.at.dir.value, item.at.name);
    const Buffer bytes = Buffer::copy_of(as_view(text + '\0'));
    LFS_TRY(
        line_.wait<uint64_t>([&](auto done) { site_.vfs().write({}, handle_, 0, bytes, done); }));
    return line_.call(site_, &Vfs::fsync, handle_, false);
}

Status Ledger::note_attempt(const Item& item, uint64_t version) {
    const std::string text =
        fmt::format("{} {} {} {}", item.ino.value, version, item.at.dir.value, item.at.name);
    return note_begun(Item{item.kind, InodeId{}, false, Name{InodeId{}, text}});
}

uint64_t Ledger::attempted_at(const Item& item) const {
    const auto found = attempts_.find({item.ino, item.at});
    return found == attempts_.end() ? 0 : found->second;
}

InodeId Ledger::copy_of(InodeId ino) const {
    return taken_.copies.contains(ino) ? taken_.copies.at(ino) : ino;
}

InodeId Ledger::original_of(InodeId ino) const {
    return originals_.contains(ino) ? originals_.at(ino) : ino;
}

}  // namespace lumeofs::mirror
