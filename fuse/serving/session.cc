// SPDX-License-Identifier: Apache-2.0
#include "fuse/serving/session.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <future>
#include <string>

#include "client/mount.h"
#include "common/base/assert.h"
#include "common/base/log.h"
#include "common/env/daemon.h"
#include "fuse/callers/group_lookup.h"
#include "fuse/guard/request_journal.h"
#include "fuse/kernel/queue_lap.h"
#include "fuse/kernel/resident.h"
#include "fuse/serving/bulk_copies.h"
#include "fuse/serving/control_channel.h"
#include "fuse/serving/kubelet_waits.h"

namespace lumeofs::fusefs {
namespace {

constexpr int kRequestsPerTask = 16;  // then others on the loop have their turn
// A program that has just been answered often asks again at once (the next name of a
// path), and waking this process costs more than most requests: 47 us of which 17 are left
// where this was measured.
constexpr int kLooks = 70;
constexpr int kRequestsAwaited = 8;   // in a row; then the loop looks at the network
constexpr int kLooksHere = 40;        // before those, at the device alone
constexpr Nanos kSoon = 100 * 1'000;  // after such a pause it is looked for the next time
constexpr std::chrono::milliseconds kTrialPatience{200};
constexpr Nanos kUnmountPatience = 5 * kSecond;
constexpr Nanos kUnmountLook = 500 * kMillisecond;
constexpr size_t kKeepWholeFrom = 64 * 1024;   // writes of this size keep the receive buffer
constexpr size_t kRoomAfterWrite = 16 * 1024;  // for the write buffer to complete a unit in place
constexpr size_t kWriteOnWorkerMin = 256 * 1024;
constexpr int kRequestsAfterWrite = 2;  // the kernel may send the last bytes of a call separately

}  // namespace

Session::Session(RealLoop& loop,
                 Transport& transport,
                 client::Vfs& vfs,
                 const MountOptions& options,
                 GuardLink& guard)
    : loop_(loop),
      transport_(transport),
      vfs_(vfs),
      options_(options),
      guard_(guard),
      known_nodes_(loop, system_random()),
      unmount_timer_(loop),
      copies_(std::make_unique<BulkCopies>(loop)) {}

Session::Telling::Telling(RealLoop& loop, Session& session, dev_t device)
    : notifier(loop, session.session_),
      moved(loop, session, device, session.options_.mount_point),
      working(loop, session, device),
      expiry(loop, notifier, device, session.options_.mount_point),
      files(loop, session) {}

Session::~Session() {
    if (ledger_) loop_.run_and_wait([this] { end_ledger(); });
    control_.reset();
    copies_->wait();
    inspector_.reset();
    events_.reset();
    sync_.reset();
    telling_.reset();
    if (session_) fuse_session_destroy(session_);
}

// The kernel may keep names for long only if it was seen to give one back.
void Session::start_kernel_caches(Task done) {
    if (!options_.kernel_cache) return done();
    client::KernelCaches caches;
    caches.forget_attr = [this](InodeId ino) { forget_attributes(ino); };
    vfs_.set_kernel_caches(caches);
    const auto tested = [this, caches, done](bool works) {
        client::KernelCaches all = caches;
        all.expire_names = [this](InodeId dir, auto names, auto obeyed) {
            telling_->notifier.expire(number(dir), std::move(names), std::move(obeyed));
        };
        if (works) vfs_.set_kernel_caches(all);
        if (works) LFS_LOG(info, "cache invalidation works: names are cached under leases");
        if (!works) LFS_LOG(info, "no cache invalidation: names are cached for 50 ms");
        done();
    };
    telling_&& init_flags_.expires_names() ? telling_->expiry.run(tested) : tested(false);
}

void Session::serve(const Task& usable) {
    if (!session_) return;
    const auto tested = std::make_shared<std::promise<void>>();
    const Task test_ended = [tested, left = std::make_shared<int>(2)] {
        if (--*left == 0) tested->set_value();
    };
    const int device = fuse_session_fd(session_);
    const bool served = loop_.run_and_wait([&] {
        LFS_ASSERT(fcntl(device, F_SETFL, O_RDWR | O_NONBLOCK) == 0);
        serving_ = true;
        control_ = std::make_unique<ControlChannel>(loop_, vfs_);
        if (options_.client.on_loss != client::OnLoss::go_on)
            groups_ = std::make_unique<GroupLookup>(loop_);
        // Also an ACL from a crashed client. On a new mount the kernel would discard the reply to a
        // first GETATTR, and refuse its caller because the root has no mode yet.
        if (is_successor_) forget_attributes(vfs_.root());
        upgrade_.answer_inherited(
            [&](iovec* parts, int count) { write_reply(device, parts, count, this); });
        for (const client::HandleId handle : std::exchange(failed_writes_, {}))
            write_failed(handle);
        sync_->start(loop_, init_flags_, test_ended);
        for (Bytes& request : std::exchange(inherited_, {})) {
            if (!sync_->answer(request)) dispatch(request, true);
        }
        loop_.watch(device, [this] { receive(); });
        const auto kubelet = std::make_shared<KubeletWaits>(vfs_, options_);
        unmount_timer_.repeat(kUnmountLook, [this, kubelet] {
            kubelet->tick();
            stale_retries_.tick();
            barrier_.tick();
            if (std::exchange(quiet_, true)) let_unmount();
        });
        receive();
        start_kernel_caches(test_ended);
    });
    if (!served) return;
    // Both tests are in the mount, and an unmount would find it busy.
    tested->get_future().wait_for(kTrialPatience);
    usable();
    loop_.run_and_wait([this] { sync_->log_obstacle(); });
    std::unique_lock lock(end_mutex_);
    end_changed_.wait(lock, [this] { return ended_; });
    lock.unlock();
    loop_.run_and_wait([&] {
        loop_.unwatch(device);
        copies_->wait();
        unmount_timer_.stop();
        upgrade_.end();
        sync_->end();
        groups_.reset();
        signalled_.clear();
        control_.reset();
        if (events_) events_->end();
        if (!telling_) return;
        telling_->files.end();
        telling_->expiry.end();
        telling_->working.end();
        telling_->moved.end();
        telling_->notifier.end();
    });
}

// The messages that several requests cause leave together, in one system call for each server.
void Session::receive() {
    transport_.hold_sends(true);
    receive_batch();
    transport_.hold_sends(false);
}

bool Session::await_request() {
    transport_.hold_sends(false);
    const bool received = loop_.await(kLooksHere, [this] { return receive_one(); });
    transport_.hold_sends(true);
    return received;
}

// As long as there are requests; after some of them it goes to the end of the queue.
void Session::receive_batch() {
    for (int i = 0; i < kRequestsPerTask; ++i) {
        if (copies_->is_receiving() || stopping_ || !serving_) return;
        if (bulk_credit_ > 0) {
            prepare_buffer();
            return copies_->start_receive(session_, receive_buffer_, [this] {
                if (copies_->is_receiving()) receive_one();
                receive();
            });
        }
        if (receive_one()) continue;
        const bool expected = i < kRequestsAwaited && lively_ && alone_ && under_way_.empty();
        if (!expected || !await_request()) return;
    }
    loop_.post([this] { receive(); });
}

// Before 6.16 the kernel forgets a page while a copy of it is still on its way here [62].
Task Session::after_earlier(Task done) {
    const Task drain = [this, done = std::move(done)] {
        // A worker may have found nothing before those requests came.
        if (copies_->is_receiving()) receive_one();
        QueueLap lap;
        for (int left = kBackgroundRequests; left > 0; --left) {
            dispatched_ = {};
            if (!receive_one()) break;
            if (dispatched_.empty()) continue;  // interrupted, or held for an upgrade
            const auto* header = reinterpret_cast<const fuse_in_header*>(dispatched_.data());
            if (lap.ends_with(header->opcode, header->pid)) break;
        }
        done();
    };
    return [this, drain] { loop_.post(drain); };
}

void Session::prepare_buffer() {
    if (!std::exchange(buffer_taken_, false) && !receive_buffer_.empty()) return;
    receive_buffer_ = Buffer::allocate(kReceiveBytes + kRoomAfterWrite);
    map_for_writing(receive_buffer_.mutable_view().first(kReceiveBytes));
}

// False: nothing is there, or the session has ended.
bool Session::receive_one() {
    if (stopping_ || !serving_) return false;
    const std::optional<int> by_worker = copies_->take_received();
    if (!by_worker) prepare_buffer();
    fuse_buf received = {};
    received.mem = receive_buffer_.mutable_data();
    const int size = by_worker ? *by_worker : fuse_session_receive_buf(session_, &received);
    if (size == -EINTR) return true;
    if (size == -EAGAIN) return false;
    if (size <= 0) {  // unmounted
        end();
        return false;
    }
    quiet_ = false;
    const std::span request(static_cast<uint8_t*>(received.mem), static_cast<size_t>(size));
    bulk_credit_ =
        request.size() >= kWriteOnWorkerMin ? kRequestsAfterWrite : std::max(bulk_credit_ - 1, 0);
    if (sync_->answer(request) || (telling_ && telling_->files.answer(request))) return true;
    if (!upgrade_.holds(request)) dispatch(request);
    if (!fuse_session_exited(session_)) return true;
    end();
    return false;
}

bool Session::stops_at_barrier(View request) {
    const ReplayBarrier::Origin origin = barrier_.origin_of(request);
    if (origin == ReplayBarrier::Origin::program) return false;
    const auto& header = *reinterpret_cast<const fuse_in_header*>(request.data());
    if (is_own_walk(static_cast<pid_t>(header.pid))) return false;  // the handlers know its rename
    dispatched_ = request;
    if (origin == ReplayBarrier::Origin::own_replay && events_) {
        events_->answer(request);
    } else {
        reply(header.unique, ReplayBarrier::refusal_of(header.opcode));
    }
    return true;
}

bool Session::reply(uint64_t unique, int error, View body) {
    fuse_out_header header = {static_cast<uint32_t>(sizeof header + body.size()), -error, unique};
    iovec parts[] = {{&header, sizeof header}, {const_cast<uint8_t*>(body.data()), body.size()}};
    return write_reply(fuse_session_fd(session_), parts, body.empty() ? 1 : 2, this) >= 0;
}

bool Session::kernel_has(InodeId node) const {
    return has_node(fuse_session_fd(session_), number(node));
}

// Every request passes here, also one that a predecessor has left or the kernel sends again.
void Session::dispatch(std::span<uint8_t> request, bool is_inherited) {
    if (stops_at_barrier(request)) return;
    auto* header = reinterpret_cast<fuse_in_header*>(request.data());
    raw_ = read_raw(*header, request.size(), init_flags_);
    if (resent_) note_inheritance(*header, is_inherited || raw_.is_resent);
    if (raw_.is_resent && !may_run_again(raw_)) {
        if (fail_request(fuse_session_fd(session_), header->unique))
            write_failed(raw_.written_handle);
        return;
    }
    dispatched_ = request;
    ++requests_;
    fuse_buf buffer = {};
    buffer.mem = header;
    buffer.size = header->len;
    fuse_session_process_buf(session_, &buffer);
}

void Session::write_failed(client::HandleId handle) {
    if (const client::HandlePtr file = vfs_.parts().handle(handle))
        vfs_.parts().losses().write_failed(*file);
}

size_t Session::unrepeatable_requests() const {
    return under_way_.size() - repeatable_.size() + copies_->under_way();
}

std::vector<Bytes> Session::repeatable_requests() const {
    std::map<client::OpId, Bytes> by_age;
    for (const auto& [req, bytes] : repeatable_) by_age[under_way_.at(req)->caller().op] = bytes;
    std::vector<Bytes> requests;
    for (auto& [op, bytes] : by_age) requests.push_back(std::move(bytes));
    return requests;
}

void Session::named(const client::Attr& attr, const Place& place) {
    known_nodes_.named(attr, place);
    vfs_.set_kernel_node_bytes(known_nodes_.bytes());
    vfs_.kernel_counts(attr.ino, 1);
    if (ledger_ && S_ISDIR(attr.mode) && client::ViewNumbers::is_view(attr.ino))
        ledger_->view_counted(attr.ino);
}

void Session::forgotten(fuse_ino_t number, uint64_t count) {
    known_nodes_.forget(InodeId{number}, count);
    vfs_.set_kernel_node_bytes(known_nodes_.bytes());
    vfs_.kernel_counts(InodeId{number}, -static_cast<int64_t>(count));
    if (ledger_ && client::ViewNumbers::is_view(InodeId{number}))
        ledger_->view_counted(InodeId{number});
}

void Session::record(const Request& request) {
    using Effect = RawFacts::Effect;
    const RawFacts& facts = request.facts();
    // Reads are repeatable, and give the kernel pages.
    if (!ledger_ || (facts.effect == Effect::none && !facts.is_repeatable)) return;
    const InodeId ino = inode(facts.node);
    ledger_->used(ino);
    if (facts.other_node != 0) ledger_->used(inode(facts.other_node));
    if (facts.effect == Effect::flushes || facts.effect == Effect::locks)
        ledger_->locks_changed(ino);
}

void Session::release(client::HandleId handle) {
    if (control_) control_->closed(handle);
    sync_->released(handle);
    vfs_.releasedir(handle);
    vfs_.release(handle, [](const Status&) {});
    if (ledger_) ledger_->closed(handle);
}

void Session::note_attributes(InodeId node, const Result<client::Attr>& attr) {
    if (node == vfs_.root()) {
        const bool is_gone = attr.code() == Errc::noent || attr.code() == Errc::stale;
        if (is_gone && !std::exchange(root_is_gone_, true))
            LFS_LOG(error, "the mounted directory {} was removed: unmount it", options_.source);
        return;
    }
    // The kernel has it from a crashed client. A walk tells us its place, and renews its ACL.
    if (telling_ && attr && S_ISDIR(attr->mode) && attr->ino == node &&
        !client::ViewNumbers::is_view(node) && !known_nodes_.last_seen(node))
        telling_->moved.lead_soon(node);
}

void Session::with_call(const RequestPtr& request, Task then) {
    if (request->call) return then();
    inspector_->find_call(request->caller().pid, [=, this](const SystemCall& call) {
        request->call = call;
        if (!stopping_) then();
    });
}

// FUSE does not say why the kernel asks, but the caller's system call does. An answer from the
// lease has a timeout of 0, so every stat makes a request of its own.
void Session::getattr(const RequestPtr& request,
                      InodeId ino,
                      client::HandleId handle,
                      client::Done<client::Attr> done) {
    const auto leased = [=, this] {
        return vfs_.parts().attributes.permissions(request->caller(), ino);
    };
    if (request->facts().statx || !leased())
        return vfs_.getattr(request->caller(), ino, handle, std::move(done));
    const bool inspects = inspector_->choice().next_inspects();
    const auto timed = [=, this, began = loop_.now()](const Result<client::Attr>& attr) {
        if (!stopping_) inspector_->choice().record(inspects, loop_.now() - began);
        done(attr);
    };
    const Task answer = [=, this] {
        const bool suffices = request->call && needs_only_permissions(*request->call);
        const std::optional<client::Attr> attr = suffices ? leased() : std::nullopt;
        attr ? timed(*attr) : vfs_.getattr(request->caller(), ino, handle, timed);
    };
    inspects ? with_call(request, answer) : answer();
}

// umount(8) looks at the root of the mount before it unmounts, and goes on if it cannot. Without a
// cluster that look would take for ever. Called when nothing has come from the kernel for a while.
void Session::let_unmount() {
    for (const client::OpStatus& op : vfs_.waiting()) {
        if (op.name != "getattr" || op.ino != vfs_.root() || op.waited < kUnmountPatience) continue;
        if (command_of(op.pid).find("umount") == std::string::npos) continue;
        LFS_LOG(warn, "no metadata server responds: umount continues without checking the mount");
        vfs_.interrupt(op.op);
    }
}

void Session::lead_second_try(const RequestPtr& request, InodeId directory, Task then) {
    const pid_t thread = request->caller().pid;
    MovedDirectories* moved = moved_directories();
    if (!moved || moved->walk_by(thread)) return then();
    with_call(request, [=, this] {
        if (!is_renaming(*request->call)) return moved->wait_for(directory, then);
        moved->lead_soon(directory);
        then();
    });
}

void Session::forget_attributes(InodeId node) {
    constexpr off_t kNoPages = -1;
    fuse_lowlevel_notify_inval_inode(session_, number(node), kNoPages, 0);
}

Buffer Session::take_write_data(const fuse_bufvec& data) {
    const auto* bytes = static_cast<const uint8_t*>(data.buf[0].mem);
    const size_t size = data.buf[0].size;
    const uint8_t* start = receive_buffer_.data();
    const bool inside = bytes >= start && bytes + size <= start + receive_buffer_.size();
    if (size < kKeepWholeFrom || !inside) return Buffer::copy_of({bytes, size});
    buffer_taken_ = true;
    Buffer kept = receive_buffer_.slice(static_cast<size_t>(bytes - start), size);
    kept.offer_room();
    return kept;
}

// A short reply also tells the file's size, so it keeps its place among the others. The pages of a
// full one stay locked until it arrives, and an invalidation waits for them.
void Session::reply_to_read(fuse_req_t req, const client::ReadData& data, size_t requested) {
    if (data.size < Buffer::kBulkBytes || data.size < requested || stopping_)
        return BulkCopies::reply_now(req, data);
    copies_->reply(req, data);
}

void Session::stop() {
    stopping_ = true;
    if (session_) fuse_session_exit(session_);
    end();
}

void Session::end() {
    std::lock_guard lock(end_mutex_);
    ended_ = true;
    end_changed_.notify_all();
}

void Session::arrived(pid_t pid) {
    if (telling_) telling_->working.used_by(pid);
    if (under_way_.empty()) lively_ = loop_.now() - idle_since_ < kSoon;
    if (pid > 0) alone_ = std::exchange(last_pid_, pid) == pid;
}

void Session::watch(Request& request) {
    loop_.expect(0);  // an earlier answer may have started the polling
    under_way_[request.raw()] = &request;
    if (request.facts().is_repeatable)
        repeatable_[request.raw()].assign(dispatched_.begin(), dispatched_.end());
    fuse_req_interrupt_func(request.raw(), interrupted, this);
}

void Session::prepare(const RequestPtr& request, Nodes nodes, Task then) {
    if (!request->lacks_group_) return check_inside(request, nodes, std::move(then));
    groups_->find(request->caller().pid, [=, this](uint64_t group) {
        request->caller_.author.group = group;
        if (stopping_) return;
        is_inside(nodes[0]) && is_inside(nodes[1]) ? then() : check_inside(request, nodes, then);
    });
}

void Session::check_inside(const RequestPtr& request, Nodes nodes, Task then) {
    if (nodes[0] == 0) return then();
    vfs_.check_inside(request->caller(), inode(nodes[0]), [=, this](const Status& status) {
        if (!status.is_ok()) return request->error(status);
        check_inside(request, {nodes[1]}, then);
    });
}

void Session::take_from_kernel(Nodes nodes, Task then) {
    if (nodes[0] == 0) return then();
    const Task next = [=, this] { take_from_kernel({nodes[1]}, then); };
    KnownNodes::is_stand_in(node(nodes[0])) ? vfs_.take_from_kernel(inode(nodes[0]), next) : next();
}

void Session::answering(fuse_req_t req) {
    // libfuse's own registration first, so that interrupted() never meets a request that was
    // answered.
    if (const auto watched = under_way_.extract(req)) {
        fuse_req_interrupt_func(req, nullptr, nullptr);
        signalled_.remove(*watched.mapped());
    }
    repeatable_.erase(req);
    // Nothing is looked for while a request is under way: the daemons may need the processor for
    // it.
    if (!under_way_.empty()) return;
    idle_since_ = loop_.now();
    if (lively_) loop_.expect(kLooks);
}

void Session::interrupted(fuse_req_t req, void* user) {
    auto* self = static_cast<Session*>(user);
    auto it = self->under_way_.find(req);
    if (it == self->under_way_.end()) return;
    self->repeatable_.erase(req);  // a successor would not hear of the signal
    // libfuse holds the request's lock here, and an answer would take it.
    self->signalled_.add(*it->second);
}

}  // namespace lumeofs::fusefs
