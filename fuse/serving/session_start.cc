// SPDX-License-Identifier: Apache-2.0
// The part of Session that connects to the kernel, as a mount's first client or as a successor.
#include <fcntl.h>
#include <sys/utsname.h>
#include <unistd.h>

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
#include "fuse/kernel/kernel_connection.h"
#include "fuse/kernel/kernel_mount.h"
#include "fuse/serving/session.h"

namespace lumeofs::fusefs {

Status Session::mount() {
    wire::GuardMessageT message;
    message.kind = GuardLink::Kind::mount;
    message.number = options_.mount_flags;
    guard_.send(message);
    auto mounted = guard_.await({GuardLink::Kind::mounted, GuardLink::Kind::failed});
    if (!mounted) return {Errc::io, "the guard process has died"};
    if (mounted->message.kind == GuardLink::Kind::failed) return {Errc::io, mounted->message.text};
    return connect(*mounted);
}

void Session::unmount() {
    guard_.send(GuardLink::Kind::unmount);
    if (!guard_.await({GuardLink::Kind::done})) abort();
    // This process may stay for long. Its descriptors would keep a connection that cannot be
    // aborted, and delay auto_unmount. Other threads still use the number of the device.
    const OwnedFd null(open("/dev/null", O_RDWR | O_CLOEXEC));
    if (session_ && null) dup3(null.get(), fuse_session_fd(session_), O_CLOEXEC);
    lifeline_ = {};
}

Status Session::connect(GuardPacket& packet) {
    if (!packet.fds[kDeviceSlot]) return {Errc::io, "the guard process has sent no connection"};
    device_ = static_cast<dev_t>(packet.message.number);
    abort_file_ = std::move(packet.fds[kAbortSlot]);
    lifeline_ = std::move(packet.fds[kLifelineSlot]);
    init_request_ = packet.message.init_request;
    init_reply_ = packet.message.init_reply;
    LFS_ASSIGN(session_, new_libfuse_session(options_, operations(), this));
    fuse_custom_io io = {};  // libfuse copies it; newer releases have more members
    io.writev = write_reply;
    io.read = read_request;
    if (fuse_session_custom_io(session_, &io, packet.fds[kDeviceSlot].release()) != 0)
        return {Errc::io, "libfuse rejected the custom I/O functions"};
    LFS_TRY(initialize());
    start_notifier();
    return {};
}

// libfuse serves nothing before an INIT. A successor shows it the old one, and drops the reply.
Status Session::initialize() {
    const bool is_first = init_request_.empty();
    if (is_first) {
        Bytes first(kReceiveBytes);
        const ssize_t size = read(fuse_session_fd(session_), first.data(), first.size());
        if (size < static_cast<ssize_t>(sizeof(fuse_in_header)))
            return {Errc::io, std::string("cannot read /dev/fuse: ") + std::strerror(errno)};
        init_request_.assign(first.begin(), first.begin() + size);
    }
    Bytes request = init_request_;
    init_flags_.offered(*reinterpret_cast<const fuse_in_header*>(request.data()), request.size());
    loop_.run_and_wait([&] {
        dispatch(request);
        vfs_.parts().appends.set_segments_max(init_flags_.max_pages());
    });
    if (init_reply_.empty() || fuse_session_exited(session_) != 0)
        return {Errc::io, "libfuse and the kernel have not agreed on a protocol"};
    if (is_first && options_.idmap && !maps_ids())
        LFS_LOG(warn, "idmap has no effect: it needs Linux 6.12, allow_other and no squashing");
    return {};
}

ssize_t Session::read_request(int fd, void* into, size_t size, void* user) {
    const MutableView buffer(static_cast<uint8_t*>(into), std::min(size, kReceiveBytes));
    RequestJournal* journal = static_cast<Session*>(user)->journal_.get();
    return journal ? journal->receive(fd, buffer) : read_through_gate(fd, {{into, buffer.size()}});
}

// The first reply is INIT's.
ssize_t Session::write_reply(int fd, iovec* parts, int count, void* user) {
    auto* self = static_cast<Session*>(user);
    const bool is_first = !self->init_answered_;
    if (is_first) self->init_answered_ = true;  // later, other threads read it
    if (!is_first || count < 2) {
        pass_device_gate();
        const ssize_t sent = send_reply(fd, parts, count);
        const int error = errno;
        const uint64_t unique = static_cast<const fuse_out_header*>(parts[0].iov_base)->unique;
        if (unique != 0 && self->journal_) self->journal_->answered(unique);
        errno = error;
        return sent;
    }
    if (!self->init_reply_.empty()) {
        self->init_flags_.agreed(self->init_reply_);
        return static_cast<ssize_t>(parts[0].iov_len + parts[1].iov_len);
    }
    // allow_root and squashing both depend on the user of every request.
    const MountOptions& options = self->options_;
    const wire::ExportT* exported = self->vfs_.exported();
    const bool idmap = options.idmap && options.allow_other && !options.allow_root &&
                       (exported == nullptr || !exported->ids);
    self->init_flags_.add_to(
        static_cast<fuse_init_out*>(parts[1].iov_base), parts[1].iov_len, idmap);
    const auto* reply = static_cast<const uint8_t*>(parts[1].iov_base);
    self->init_reply_.assign(reply, reply + parts[1].iov_len);
    return send_reply(fd, parts, count);
}

// Only if a thread that waits in the kernel can be set free: root has `umount -f` for that, too.
bool Session::can_notify() const { return abort_file_ || can_mount(options_); }

bool Session::opens_own_files() const {
    return can_notify() && geteuid() == 0 && init_flags_.skips_flush();
}

void Session::start_notifier() {
    if (!can_notify()) {
        LFS_LOG(warn,
                "mmap will not see other clients' writes: as root, run mount -t fusectl none "
                "/sys/fs/fuse/connections");
        return;
    }
    loop_.run_and_wait([&] {
        telling_ = std::make_unique<Telling>(loop_, *this, device_);
        vfs_.parts().pages.set_kernel_sizes(
            static_cast<uint64_t>(getpagesize()), [this](InodeId ino, uint64_t size) {
                const Task raise = [=, this] {
                    telling_->notifier.raise_size(number(ino), size, [] {});
                };
                if (!events_ || !events_->delays_attributes(ino, raise)) raise();
            });
        vfs_.parts().pages.set_kernel_files(
            {[this](InodeId ino, client::PageAction action, auto done) {
                 telling_->files.act(ino, action, std::move(done));
             },
             [this](int32_t thread, InodeId ino, auto done) {
                 inspector_->find_writable_mapping(
                     thread, device_, vfs_.shown_number(ino).value, [=, this](auto is_mapped) {
                         if (!stopping_) done(is_mapped);
                     });
             }});
        vfs_.set_kernel(
            [this](InodeId ino, auto ranges, auto done) {
                telling_->notifier.sweep(
                    number(ino), std::move(ranges), after_earlier(std::move(done)));
            },
            [this](InodeId ino, auto ranges, auto done) {
                telling_->notifier.forget_pages(
                    number(ino), std::move(ranges), after_earlier(std::move(done)));
            });
    });
}

bool Session::may_run_again(const RawFacts& facts) const {
    return !facts.runs_once || (replays_journal_ && facts.id != 0);
}

// The kernel resends requests ahead of all others.
void Session::note_inheritance(const fuse_in_header& request, bool is_inherited) {
    if (is_inherited) return void(resent_->insert(raw_.id));
    if (!awaits_reply(request)) return;
    if (changes_) changes_->end_inheritance(*resent_);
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
    if (!changes_ || !crashed) return;
    replays_journal_ ? changes_->inherit(std::move(*crashed), state.client.get())
                     : changes_->replace(std::move(*crashed));
}

void Session::restore_journal() {
    if (changes_) changes_->restore();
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
        journal_ = std::make_unique<RequestJournal>(std::move(requests), large);
    }
    install_device_gate(std::move(gate), layout.gate_offset());
    loop_.run_and_wait([&] {
        if (!has_journal) return;
        changes_ =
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
    if (journal_) {
        for (const Bytes& request : inherited_) journal_->add(request);
        if (!upgrade_.inherited_request().empty()) journal_->add(upgrade_.inherited_request());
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
            replay_timer_.start(std::max<Nanos>(left, 0), [this] { changes_->start_replay(); });
        });
    return true;
}

void Session::abort() {
    if (!abort_file_ || options_.is_shared) return;
    [[maybe_unused]] const ssize_t written = write(abort_file_.get(), "1", 1);
}

}  // namespace lumeofs::fusefs
