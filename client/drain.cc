// SPDX-License-Identifier: Apache-2.0
#include "client/drain.h"

#include <string_view>

#include "client/holdings.h"
#include "client/mount.h"

namespace lumeofs::client {
namespace {

std::string with_cause(const std::string& awaited, const std::string& cause) {
    return cause.empty() ? awaited : awaited + " and " + cause;
}

}  // namespace

void Drain::prepare() {
    mount_.kernel().set_lending(false);
    least_left_ = UINT64_MAX;
    flushed_ = std::make_shared<bool>(false);
    mount_.flush_all([flushed = flushed_] { *flushed = true; });
}

bool Drain::is_prepared() const {
    return flushed_ && *flushed_ && mount_.loop_.now() >= mount_.kernel().until_all();
}

Nanos Drain::stalled_for() {
    const uint64_t left = mount_.holdings().amount();
    if (left < least_left_) {
        least_left_ = left;
        progressed_at_ = mount_.loop_.now();
    }
    return mount_.loop_.now() - progressed_at_;
}

std::string Drain::step(bool passes_pages) {
    std::string awaited;
    NameLog& log = mount_.known_names_.log();
    mount_.pages.hold_reads(true);
    mount_.atimes_.tell();
    mount_.changes.closes().send_now();
    mount_.directories_.give_all_back();
    log.hurry(log.end());
    for (const auto& [ino, inode] : Inodes::Table(mount_.inodes_.all())) {
        const bool has_pages =
            !(passes_pages ? mount_.pages.pass_on(inode) : mount_.pages.give_up(inode));
        const bool writes = inode->lease.writes();
        if (!has_pages && writes && !inode->lease.has_waiters() && !may_be_appending(ino))
            mount_.leases_.return_lease(inode);
        if (has_pages || writes || inode->busy() || inode->opens.has_request())
            awaited = with_cause("inode " + ino.to_string(), mount_.waits_for(ino));
    }
    for (const auto& [serial, entry] : mount_.tracker.running()) {
        if (std::string_view(entry.name) != "read")
            awaited = with_cause(entry.name, mount_.waits_for(entry.ino, entry.name, entry.fate));
    }
    if (!awaited.empty()) return awaited;
    const MetaClient& meta = mount_.meta_;
    if (!meta.ready() || !meta.lease_valid() || !meta.is_idle()) return meta.waits_for();
    return mount_.holdings().describe();
}

bool Drain::needs_request(InodeId ino) const {
    const InodePtr inode = mount_.inodes_.find(ino);
    return inode && !inode->pages.are_gone() && !mount_.pages.are_passed_on(*inode);
}

bool Drain::may_be_appending(InodeId ino) { return !mount_.appends.await_boundary(ino); }

void Drain::end_pause() { mount_.pages.hold_reads(false); }

void Drain::cancel() {
    end_pause();
    flushed_.reset();
    mount_.kernel().set_lending(true);
}

}  // namespace lumeofs::client
