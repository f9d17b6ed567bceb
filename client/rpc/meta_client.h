// SPDX-License-Identifier: Apache-2.0
// MetaClient: the way to the metadata leader, whoever that is, and the session with it.
//
// Group 0 names the group of the volume, once; all that follows is about that group.
// It keeps a link to every metad. *Searching* for the leader it asks one after the other (hints of
// refusals and LeaderHello pushes go first); whom it finds it tells what the session holds (Attach)
// before anything else, and then sends all requests that have no answer yet. Requests are never
// lost:
//   mutations  wait for a slot, keep it and their sequence number over any number of tries [21].
//              One that nobody waits for any more when its turn comes is not sent;
//   queries    are simply asked again;
//   session    (opens, leases, acknowledgements) belong to the session and end with it. Only an
//              Open that a stopped cluster refuses is answered so, and repeated by its caller.
// A request that depends on the name log is held until the leader has that part of it.
// The session's leases are good until (send of the last renewal that was answered) +
// shortened(lease).
//
// When the leader says that the session is gone: on_session_lost, then every request in doubt or
// bound to the session ends with Errc::no_session, and a new session is opened for the rest.
// When it says that our key has ended, or that nothing is exported to us: the same, and the rest
// ends with Errc::acces. A refusal before the login could be forged, and ends nothing [92].
// States: stopped -> searching <-> ready; searching covers OpenSession and Attach.
// single-thread: the loop.
#pragma once

#include <array>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/base/recorder.h"
#include "client/base/view_numbers.h"
#include "client/rpc/cluster_clock.h"
#include "client/rpc/open_reporter.h"
#include "client/rpc/slot_table.h"
#include "common/base/prng.h"
#include "common/env/loop.h"
#include "common/env/transport.h"
#include "common/rpc/metads.h"
#include "common/wire/messages.h"

namespace lumeofs::wire {
struct SavedClientT;
}

namespace lumeofs::client {

// The outcome of one request. `reply` counts also with some errors (conflict: attr; not_inline:
// grants; exist: attr).
struct MetaAnswer {
    Status status;
    wire::MetaReplyT reply;
    int tries = 1;                   // more than one: an earlier try may have been carried out
    bool logged = false;             // it comes from memory
    bool data_pending = false;       // and the new file will have InodeFlags::kDataPending
    bool exposed_by_opener = false;  // who must call Losses::logged_creation()
};
using MetaDone = std::function<void(MetaAnswer)>;

struct Declared {
    std::vector<wire::OpenRecordT> opens;
    uint64_t locks_serial = 0;
};

struct MetaEvents {
    std::function<void()> before_attach;  // drops what no new leader knows of
    // The inodes that the session holds, for Attach; and one that it has lost by then to others.
    std::function<Declared()> declare;
    std::function<void(InodeId)> on_lease_gone;
    // Others have had the locks of these files. Nothing is sent before the next Attach.
    std::function<void(const std::vector<uint64_t>&)> on_locks_lost;
    std::function<void()> on_lapsed;         // the chunkds reject all writes sent so far
    std::function<void(uint32_t)> on_group;  // from now on all links are to lead to this one
    std::function<void()> on_attached;
    std::function<void()> on_beat;  // the session was renewed, or is being
    std::function<void(const wire::RecallT&)> on_recall;
    std::function<void()> on_lease;  // leases count again: their time had run out
    std::function<void()> on_session_lost;
    std::function<Status(int32_t pid)> may_change;           // asked just before a mutation is sent
    std::function<void(const wire::NodeAddressT&)> on_node;  // an address, maybe a new one
    // False: the name log has nothing of the inode (0: of any). Else `then` comes when it has left.
    std::function<bool(InodeId, StatusDone then)> wait_for_log;
    std::function<void(wire::AttrT*)> lay_log_over;
    std::function<void(const wire::MetaReplyT&)> on_quota;
    // False: an Errc::dquot is final. Else `then` comes when a second try may succeed.
    std::function<bool(Task then)> wait_for_quota;
    std::function<void(wire::RenewT*)> report_load;
    std::function<std::vector<uint64_t>()> files_in_use;  // ascending
};

enum class Change {
    // Of names and attributes. One that was not sent when the session ends goes to the next.
    plain,
    // Of a file whose write lease we hold. It ends with the session, and may use the reserved
    // slots, as a recall may wait for it [29].
    leased,
    // Of the recovery directory. As `leased`, and ahead of the name log.
    recovery,
};

// MetaClient is large on purpose: requests and the search for a leader end with one session.
class MetaClient {
public:
    MetaClient(Loop& loop,
               Transport& transport,
               Prng prng,
               const ClientOptions& options,
               MetaEvents events);
    ~MetaClient();
    MetaClient(const MetaClient&) = delete;
    MetaClient& operator=(const MetaClient&) = delete;

    void start();
    // Ends the session at the leader if that is possible now, then all links. Pending requests are
    // dropped without an answer. `done` once, after `patience` at the latest.
    // If all is written (`clean`), it also waits for an election.
    void stop(Nanos patience, bool clean, std::function<void()> done);

    // --- meta_handover.cc: the session passes to another process (client/state_transfer.h)
    bool is_idle() const { return requests_.empty(); }
    void save(wire::SavedClientT* state) const;
    void restore(const wire::SavedClientT& state);  // before start()
    // Another process may have made up to `skipped` attempts to attach, and given our leases back.
    void attach_again(uint64_t skipped);
    // After a crash (client/journal/journal.h). The restored session attaches only when told to.
    bool can_be_continued() const { return session_.can_be_continued; }
    void start_attaching();
    void repeat_mutation(wire::MutationT mutation,
                         RequestId request,
                         MetaDone done);  // in its slot
    Recorder& recorder() const { return *recorder_; }
    void set_recorder(std::unique_ptr<Recorder> recorder) { recorder_ = std::move(recorder); }

    // The result is the number of the request, for slot_of().
    uint64_t mutate(Change change, const Caller& caller, wire::MutationOpUnion op, MetaDone done);
    void send_batch(wire::BatchT batch, MetaDone done);
    // Cancels the selected mutations, which may have been carried out already, and returns their
    // callbacks. Requires: the leader has none of this session's mutations in progress.
    using Selector = std::function<bool(Change, const wire::MutationT&, int32_t pid)>;
    std::vector<MetaDone> withdraw(const Selector& selects);
    // `op` is one of the union's requests. `ahead`: it need not wait for the name log.
    template <typename T>
    void query(const Caller& caller, T op, MetaDone done, bool ahead = false) {
        wire::QueryOpUnion any;
        any.Set(std::move(op));
        submit_query(caller, std::move(any), std::move(done), ahead);
    }
    template <typename T>
    void session_request(T op, MetaDone done) {
        wire::SessionOpUnion any;
        any.Set(std::move(op));
        submit_session_request(std::move(any), std::move(done));
    }
    template <typename T>
    void tell(T op) {  // where the answer says nothing
        session_request(std::move(op), [](const MetaAnswer&) {});
    }

    // Leases count now (by our clock).
    bool lease_valid() const;
    Nanos last_heard() const { return clock_.heard_at; }
    // No renewal is overdue. Otherwise closes and directory operations wait for the leader.
    bool responsive() const { return loop_.now() - last_heard() < kBeat + kBeat / 2; }
    Nanos lease_until() const { return session_.lease_until; }
    bool ready() const { return phase_ == Phase::ready; }
    Loop& loop() const { return loop_; }
    bool roomy() const { return session_.roomy; }  // as the leader has said last
    bool nearly_full() const { return session_.nearly_full; }
    bool logs_changes() const { return session_.logs_changes; }      // the change log is on
    uint64_t cluster_stop() const { return session_.cluster_stop; }  // its number; 0: it runs
    uint64_t session() const { return session_.number; }
    // The session's name at the chunkds.
    uint64_t writer() const { return session_.writer; }
    const wire::ExportT* exported() const { return exported_.get(); }  // null: everything
    std::string refusal() const;
    const Hello& hello() const { return hello_; }
    bool has_key() const { return options_.keys != nullptr; }
    uint32_t group() const { return group_; }
    // The cluster's time, never behind what any answer has shown [35].
    int64_t cluster_now() const { return clock_.cluster.now(loop_.now()); }
    // A time that the leader gave to something: the cluster's clock is at least there.
    void observe_time(int64_t ctime_ns);
    // Asks for the lease to be renewed now (a refusal elsewhere says that the session may be gone).
    void renew_now();

    // Slot and sequence number of a mutation without an answer; nothing if it was never sent.
    std::optional<SlotTable::Slot> slot_of(uint64_t request) const;
    Connector* leader_link() const;  // null while it is searched for
    std::string leader_address() const;
    std::string waits_for() const;  // for people
    // The same, but "" unless `call` has a request, or the mount itself has one for the inode.
    // `is_logged`: the name log changes the inode.
    std::string waits_for(InodeId ino, const FatePtr& call, bool is_logged) const;
    struct Counts {
        uint64_t requests_sent = 0;
        uint64_t retries = 0;
        uint64_t sessions_lost = 0;
    };
    const Counts& counts() const { return counts_; }

private:
    enum class Phase { stopped, searching, ready };
    enum class Kind { mutation, query, session };
    // The state that ends with a session.
    struct Session {
        uint64_t number = 0;          // 0 = none
        uint64_t writer = 0;          // its name at the chunkds
        uint64_t client_id_high = 0;  // the name under which it is being opened, or was
        uint64_t client_id_low = 0;
        uint64_t crashed_writer = 0;  // the next Attach has this name fenced
        Nanos lease_until = 0;
        bool can_be_continued = false;  // the leader would do that
        bool roomy = false;
        bool nearly_full = false;
        bool logs_changes = false;
        bool wants_activity = false;
        uint64_t cluster_stop = 0;
        std::vector<uint32_t> missing_pids;  // the leader asks whether they have exited

        void extend(Nanos sent, const wire::MetaReplyT& reply);
    };
    struct Search {
        size_t hint_hops = 0;  // hints followed at once, one after the other
        std::string refusal;   // the last that the log has
        bool asking = false;
        bool is_suspended = false;
        uint64_t question = 0;  // the newest: whoever was asked before is not listened to
        uint64_t hello_term = 0;
    };
    struct Clock {  // the cluster's, against ours
        ClusterClock cluster;
        Nanos heard_at = 0;  // our time of the leader's last answer
    };
    struct Request {
        Kind kind = Kind::query;
        Change change = Change::plain;              // mutations
        FatePtr fate;                               // likewise
        int32_t pid = 0;                            // likewise
        RequestId request = 0;                      // likewise
        std::shared_ptr<wire::MutationT> mutation;  // exactly one of the three
        std::shared_ptr<wire::QueryT> query;
        std::shared_ptr<wire::SessionRequestT> session;
        FatePtr call;  // of the operation that has made it, if any; only for people
        MetaDone done;
        bool behind_log = false;
        bool exceeded_quota = false;
        std::optional<uint32_t> slot;
        int tries = 0;
        uint64_t try_number = 0;  // unique; a late answer of an earlier try is dropped
        uint64_t sent_on = 0;     // link of the present try; 0 = none is under way
        Nanos backoff = 0;
        std::string refusal;  // why the leader wants to be asked again
    };

    void submit_query(const Caller& caller, wire::QueryOpUnion op, MetaDone done, bool ahead);
    void submit_session_request(wire::SessionOpUnion op, MetaDone done);
    uint64_t submit(Request request, std::optional<InodeId> behind_log);
    void log_has_left(uint64_t id, const Status& status);
    void try_send(uint64_t id);
    bool take_slot(uint64_t id, Request& request);
    void on_reply(uint64_t id, uint64_t try_number, RpcReply reply);
    void again_later(uint64_t id);
    void run_later();
    void finish(uint64_t id, MetaAnswer answer);
    void release_slot(uint32_t slot);
    void pass_slot();
    void resend_all();

    // meta_session.cc
    void close_session(bool repeats);
    void finish_stop();
    void on_up(size_t at);
    void on_down(size_t at, uint64_t link);
    void on_push(size_t at, const RpcPush& push);
    void search(std::optional<size_t> first);
    void lost_leader(const wire::MetaReplyT* reply);
    void probe_next();
    void probe(size_t at);
    void attach(size_t at, uint64_t number, const std::shared_ptr<Declared>& left);
    void ask(size_t at, wire::SessionOpUnion op, std::function<void(RpcReply)> done);
    void on_probe(size_t at, uint64_t number, bool attach, Nanos sent, RpcReply reply);
    void go_to_group(const wire::MetaReplyT& reply);
    void become_ready(size_t at, Nanos sent, const wire::MetaReplyT& reply);
    Session new_session();
    void session_lost();
    void refused(const Status& why);
    void renew();
    void on_renewed(uint64_t link, Nanos sent, RpcReply reply);
    void learn(const wire::MetaReplyT& reply);

    Loop& loop_;
    Prng prng_;
    const ClientOptions& options_;
    MetaEvents events_;

    Phase phase_ = Phase::stopped;
    uint32_t group_ = 0;
    size_t leader_ = 0;  // with ready
    Search search_;
    Timer later_timer_;
    Timer probe_timer_;
    Timer renew_timer_;
    Timer stop_timer_;
    Timer refusing_timer_{loop_};

    Hello hello_;
    Session session_;
    std::unique_ptr<wire::ExportT> exported_;
    Status refusal_;  // by the leader itself: every request fails, until one lets us in
    Metads metads_;   // one may be named at first: the others are learnt from it
    std::vector<std::string> first_metads_ = options_.metads;
    Clock clock_;
    uint64_t nodes_version_ = 0;
    SlotTable slots_;
    uint64_t last_number_ = 0;                        // of requests and of their tries
    std::map<uint64_t, Request> requests_;            // by age
    std::map<Nanos, std::vector<uint64_t>> later_;    // requests that wait for their next try
    std::array<std::deque<uint64_t>, 2> wants_slot_;  // mutations without one, by age; urgent first
    Counts counts_;
    OpenReporter opens_;
    std::unique_ptr<Recorder> recorder_ = std::make_unique<Recorder>();
    const ProcessIdentity process_ = options_.identify();
    std::function<void()> stopped_;

public:
    // A query about one of these numbers goes to its view, and its answer has such numbers.
    ViewNumbers views{loop_};
    // Optional. It is called for each renewal while an administrator watches the load.
    std::function<wire::ActivityT()> report_activity;
};

// Frame and body of a reply as one answer; bytes that do not fit give Errc::corrupt.
MetaAnswer to_answer(const RpcReply& reply);

}  // namespace lumeofs::client
