// SPDX-License-Identifier: Apache-2.0
// The part of Session that keeps the ledger's file, and recovers from a predecessor's.
#include <sys/utsname.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <string>
#include <utility>

#include "client/journal/journal.h"
#include "client/mount.h"
#include "client/saved_losses.h"
#include "common/base/log.h"
#include "common/base/release.h"
#include "fuse/guard/device_gate.h"
#include "fuse/guard/ledger_file.h"
#include "fuse/guard/request_journal.h"
#include "fuse/serving/session.h"

namespace lumeofs::fusefs {

bool Session::may_run_again(const RawFacts& facts) const {
    return !facts.runs_once || (replays_journal_ && facts.id != 0);
}

// The kernel resends requests ahead of all others.
void Session::note_inheritance(const fuse_in_header& request, bool is_inherited) {
    if (is_inherited) return void(resent_->insert(raw_.id));
    if (!awaits_reply(request)) return;
    if (journal_) journal_->end_inheritance(*resent_);
    resent_.reset();
}

// Fails a request from the journal, or adds it to those that this client is to serve.
void Session::recover_request(Bytes request, wire::SavedMountT* state) {
    const int device = fuse_session_fd(session_);
    Bytes parsed = request;  // read_raw() rewrites it
    auto& header = *reinterpret_cast<fuse_in_header*>(parsed.data());
    const bool is_whole = header.len == request.size();
    const RawFacts facts = read_raw(header, parsed.size(), init_flags_);
    // Even if it has ended: a client that died before it had a ledger may have failed it.
    if (facts.is_page && !is_whole) client::add_lost_pages(facts.node, state->client.get());
    if (!is_whole || !may_run_again(facts)) {
        if (fail_request(device, header.unique)) failed_writes_.push_back(facts.written_handle);
    } else if (probe_request(device, header.unique)) {
        wire::append(state->requests).bytes = std::move(request);
    }
}

Result<wire::SavedMountT> Session::recover(OwnedFd ledger) {
    LFS_ASSIGN(const SharedMemory memory, SharedMemory::map(std::move(ledger)));
    LFS_ASSIGN(const LedgerLayout layout, LedgerLayout::of(memory, init_flags_));
    const bool is_fault = close_device_gate(memory.bytes().subspan(layout.gate_offset()));
    recovered_at_ = loop_.now();
    crashed_journal_ = std::make_shared<client::JournalContents>(
        client::JournalContents::read(layout.journal(memory), is_fault));
    // Without a journal of its own, this client could not repeat a replay.
    replays_journal_ = crashed_journal_->can_continue() && create_ledger_memory().is_ok();
    resent_.emplace();
    LFS_ASSIGN(wire::SavedClientT saved,
               client::CrashLedger::read(layout.records(memory), replays_journal_));
    wire::SavedMountT state;
    state.client = std::make_unique<wire::SavedClientT>(std::move(saved));
    client::CrashLedger::read_generations(layout.records(memory), &state);
    if (!session_) return state;  // its requests have ended with the mount
    if (!init_flags_.resends()) {
        LFS_ASSIGN(std::vector<Bytes> requests,
                   RequestJournal::read(memory.bytes(), layout.large_requests(memory)));
        for (Bytes& one : requests) recover_request(std::move(one), &state);
    } else if (!resend_requests(fuse_session_fd(session_))) {
        return Status(Errc::io,
                      std::string("the kernel does not repeat requests: ") + std::strerror(errno));
    }
    return state;
}

void Session::restore(wire::SavedMountT& state) {
    is_successor_ = true;
    alive_at_ = state.client->alive_at_ns;
    upgrade_.inherit(state);
    for (const auto& handle : state.client->handles) sync_->opened(handle->id, handle->flags);
    if (state.replays) state.replays->has_cursor &= options_.inotify;
    if (state.replays) barrier_.restore(*state.replays);
    follows_crash_ = !state.nodes;
    if (state.nodes) known_nodes_.restore(*state.nodes);
    for (const auto& one : state.generations)
        known_nodes_.generations().inherit(InodeId{one->ino}, one->generation);
    for (const auto& request : state.requests) {
        if (request->bytes.size() >= sizeof(fuse_in_header))
            inherited_.push_back(std::move(request->bytes));
    }
    const auto crashed = std::exchange(crashed_journal_, nullptr);
    if (!journal_ || !crashed) return;
    replays_journal_ ? journal_->inherit(std::move(*crashed), state.client.get())
                     : journal_->replace(std::move(*crashed));
}

void Session::restore_journal() {
    if (journal_) journal_->restore();
}

// The ledger's own mapping moves when it grows, so each other part has one that stays.
Status Session::create_ledger_memory(bool has_journal) {
    if (ledger_memory_.fd() >= 0) return {};
    const size_t journal_bytes =
        has_journal ? client::Journal::memory_for(options_.client.dirty_limit) : 0;
    LFS_ASSIGN(SharedMemory memory, LedgerLayout::create_file(init_flags_, journal_bytes));
    LFS_ASSIGN(const LedgerLayout layout, LedgerLayout::of(memory, init_flags_));
    LFS_ASSIGN(SharedMemory gate, SharedMemory::map(OwnedFd::copy_of(memory.fd())));
    LFS_ASSIGN(SharedMemory changes, SharedMemory::map(OwnedFd::copy_of(memory.fd())));
    if (!init_flags_.resends()) {
        LFS_ASSIGN(SharedMemory requests, SharedMemory::map(OwnedFd::copy_of(memory.fd())));
        const MutableView large = layout.large_requests(requests);
        request_journal_ = std::make_unique<RequestJournal>(std::move(requests), large);
    }
    install_device_gate(std::move(gate), layout.gate_offset());
    loop_.run_and_wait([&] {
        if (!has_journal) return;
        journal_ =
            &client::Journal::install(vfs_.parts(), layout.journal_memory(std::move(changes)));
    });
    ledger_memory_ = std::move(memory);
    return {};
}

void Session::start_journal() {
    if (!options_.restarts || options_.auto_unmount) return;
    const Status whole = create_ledger_memory();
    if (whole.is_ok()) return;
    LFS_LOG(warn, "there is no journal, so a crash of this client loses changes: {}", whole.text());
    if (const Status created = create_ledger_memory(false); !created.is_ok())
        LFS_LOG(warn, "a crashed client will not be restarted: {}", created.text());
}

void Session::start_ledger() {
    if (ledger_memory_.fd() < 0) return;
    if (request_journal_) {
        for (const Bytes& request : inherited_) request_journal_->add(request);
        if (!upgrade_.inherited_request().empty())
            request_journal_->add(upgrade_.inherited_request());
    }
    const auto grow = [this,
                       layout = *LedgerLayout::of(ledger_memory_, init_flags_)](size_t count) {
        const bool grown = ledger_memory_.grow(layout.file_size(count)).is_ok();
        return grown ? layout.records(ledger_memory_) : std::span<LedgerLayout::Record>();
    };
    ledger_ = std::make_unique<client::CrashLedger>(loop_, vfs_, grow, alive_at_);
    barrier_.set_ledger(ledger_.get());
    known_nodes_.generations().watch([this](InodeId ino, uint32_t generation) {
        if (ledger_) ledger_->note_generation(ino, generation);
    });
}

void Session::end_ledger() {
    barrier_.set_ledger(nullptr);
    ledger_.reset();
}

bool Session::announce() {
    if (!is_successor_) start_journal();
    loop_.run_and_wait([this] {
        start_ledger();
        utsname host = {};
        uname(&host);
        vfs_.parts().describe_host(host.release, ledger_ != nullptr);
    });
    wire::GuardMessageT message;
    message.kind = GuardLink::Kind::serving;
    message.text = own_release().name;
    message.ledger_version = client::CrashLedger::kVersion;
    message.init_request = init_request_;
    message.init_reply = init_reply_;
    guard_.send(message, {{kStateSlot, ledger_memory_.fd()}});
    if (!guard_.await({GuardLink::Kind::done})) return false;
    // The Attach ends the read leases under which the kernel may still use names and attributes.
    if (replays_journal_)
        loop_.run_and_wait([this] {
            const Nanos left = recovered_at_ + client::KernelView::kTime +
                               client::KernelView::kSettle - loop_.now();
            replay_timer_.start(std::max<Nanos>(left, 0), [this] { journal_->start_replay(); });
        });
    return true;
}

}  // namespace lumeofs::fusefs
