// SPDX-License-Identifier: Apache-2.0
// Actors make clones. All their other work then goes through the door, and their checks judge it:
// neither side of a clone may show the other's writes, nor old bytes behind a cut.
// single-thread: the simulation.
#include <fmt/format.h>

#include "tests/sim/workload.h"

namespace lumeofs::sim {

// The source stays open, with its right to write, from before the clone until after it (I17).
void Actor::clone_file(const std::string& name) {
    const std::string other = *any_file();
    if (other == name) return create_file();
    begin("clone");
    const FilePtr source = names_[name], target = names_[other];
    vfs().open({}, source->ino, kReadWrite, want<client::Opened>([=, this](const auto& from) {
                   write_a_little(
                       source, from.handle, [=, this] { clone_open(source, from.handle, target); });
               }));
}

void Actor::clone_open(const FilePtr& source, client::HandleId from, const FilePtr& target) {
    const auto end = [=, this] { close(from, [this] { done(); }); };
    if (epoch() != op_epoch_) return end();  // the source may have lost writes
    target->truncate(0);
    const auto opened = want<client::Opened>([=, this](const client::Opened& to) {
        const auto close_both = [=, this] { close(to.handle, end); };
        if (epoch() != op_epoch_) return close_both();
        target->truncated();
        if (source->size() == 0) return close_both();
        target->clone_of(*source);
        const uint64_t size = source->size() + shift_;
        vfs().copy_file_range(
            {}, from, 0, to.handle, 0, size, want<uint64_t>([=, this](uint64_t copied) {
                if (epoch() != op_epoch_) return close_both();
                if (copied != size)
                    return cluster_.fail(fmt::format("{}: {} of {} bytes", state(), copied, size));
                write_a_little(
                    source, from, [=, this] { write_a_little(target, to.handle, close_both); });
            }));
    });
    vfs().open({}, target->ino, kReadWrite | client::OpenMode::kTruncate, opened);
}

// Or not.
void Actor::write_a_little(const FilePtr& file, client::HandleId handle, Step then) {
    if (aside_.chance(1, 2) || file->size() == 0) return then();
    const uint64_t offset = aside_.below(file->size());
    const Bytes bytes =
        random_bytes(aside_.between(1, std::min<uint64_t>(9'000, file->size() - offset)));
    file->write(offset, bytes);
    vfs().write(
        {}, handle, offset + shift_, Buffer::copy_of(View(bytes)), want<uint64_t>([then](uint64_t) {
            then();
        }));
}

// Nobody reads the clone. It freezes the chunk under the readers and writers of all clients, and
// the next one lets it go again.
void Actor::shared_clone() {
    begin("shared clone");
    const int file = static_cast<int>(aside_.below(static_cast<uint64_t>(shared_.files)));
    open_shared(file, kReadWrite, [=, this](client::HandleId from) {
        const auto opened = want<client::Opened>([=, this](const client::Opened& to) {
            const auto copied = want<uint64_t>([=, this](uint64_t) {
                close(to.handle, [=, this] { close_shared(file, from, [this] { done(); }); });
            });
            vfs().copy_file_range({}, from, 0, to.handle, 0, kChunkSize, copied);
        });
        const uint32_t flags = kReadWrite | client::OpenMode::kTruncate;
        vfs().create({}, shared_.directory, "clone", 0644, flags, opened);
    });
}

}  // namespace lumeofs::sim
