// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/change_watch.h"

#include <sys/stat.h>

#include <array>
#include <deque>

#include "client/mount.h"
#include "common/admin/router.h"
#include "common/base/log.h"
#include "common/wire/footprint.h"
#include "metad/service/leader.h"
#include "metad/service/metad_service.h"
#include "tests/support/world/logged_tree.h"

namespace lumeofs::sim {
namespace {

bool is_name_record(wire::ChangeKind kind) {
    return kind >= wire::ChangeKind::added && kind <= wire::ChangeKind::renamed;
}

class ChangeLogWatch final : public ChangeWatch {
public:
    ChangeLogWatch(Cluster& cluster, uint64_t seed)
        : cluster_(cluster), random_(Prng(seed).fork("changes")), expires_(seed % 2 == 1) {}

    void tick() override {
        if (metad::MetadServer* server = cluster_.leader()) {
            if (!server->state().logs_changes()) {
                if (++ticks_ % kTicksPerScan == 0)
                    order({"PUT", "/changes/keep", {{"keep", expires_ ? "3s" : "1d"}}});
                return;
            }
            follow(server->state(), ++ticks_ % kTicksPerScan == 0);
            // With an expiry in each beat, the followers may lag whenever their rest is checked.
            if (finishing_ && ticks_ % kTicksPerScan == 0 &&
                server->state().change_retention().keep < kDay)
                order({"PUT", "/changes/keep", {{"keep", "1d"}}});
        }
        if (!tree_) return;
        read();
        check_pages();
        for (size_t client = 0; client < images_.size(); ++client) overwrite(client);
        if (finishing_) return;
        change_names();
        if (random_.chance(1, 15)) administer();
    }

    void finish() override { finishing_ = true; }

    std::string unfinished() const override {
        for (const auto& [ino, number] : synced_after_) {
            const auto written = last_written_.find(ino);
            if (std::max(complete_after_, written == last_written_.end() ? 0 : written->second) <=
                number)
                return fmt::format("C6: no record of a synced write to inode {}; ", ino.value);
        }
        return tree_ && has_read_to_end_ ? "" : "the reader of the change log; ";
    }

    void check_end() override {
        if (metad::MetadServer* server = cluster_.leader()) follow(server->state(), true);
        check_pages();
        if (!pages_.empty()) cluster_.fail("C3: the reader is ahead of the log");
        LFS_LOG(info, "{} name records; the reader had {} gaps", names_.size(), gaps_);
    }

private:
    static constexpr uint64_t kTicksPerScan = 20;
    static constexpr size_t kCallsMax = 4;

    struct Page {  // as the reader got it
        uint64_t after = 0, next = 0;
        std::vector<std::pair<uint64_t, InodeId>> names = {};
    };
    // The calls under way on a client. They die with its process.
    struct Calls {
        uint64_t start = 0;
        size_t count = 0;
    };

    // A file that a program keeps open. After a failure it takes a new one, so that no later write
    // hides a missing record.
    struct Image {
        Calls calls;
        std::optional<client::Opened> file;
    };

    void follow(metad::StateMachine& state, bool compares) {
        const metad::ChangeCursor end = state.change_log_end();
        if (end.number < cursor_.number) return;  // a deposed leader
        const bool has_expired = !tree_ || cursor_.number < state.change_log_head().dropped;
        std::vector<metad::ChangeRow> rows;
        for (metad::ChangePage page{{}, cursor_, has_expired}; !page.is_at_end;) {
            page = state.read_changes({.after = page.next});
            rows.insert(rows.end(), page.rows.begin(), page.rows.end());
        }
        std::optional<LoggedTree> stored;
        if (has_expired || compares) stored = LoggedTree::scan(state);
        wire::QueryT probe;
        probe.op.Set(wire::StatFsT());
        if (static_cast<Errc>(state.query(probe).errc) == Errc::unavailable) return;  // damaged
        if (has_expired && !stored) return;
        cursor_ = end;
        if (has_expired) {
            tree_ = std::move(stored);
            complete_after_ = end.number;
            return;
        }
        for (const metad::ChangeRow& row : rows) {
            if (const std::string wrong = tree_->apply(row); !wrong.empty())
                return cluster_.fail("C1: " + wrong);
            if (is_name_record(row.kind)) names_[row.number] = row.ino;
            if (row.kind == wire::ChangeKind::written) last_written_[row.ino] = row.number;
        }
        if (const std::string wrong = stored ? tree_->compare(*stored) : ""; !wrong.empty())
            cluster_.fail("C2: " + wrong);
    }

    void check_pages() {
        for (; !pages_.empty() && pages_.front().next <= cursor_.number; pages_.pop_front()) {
            const Page& page = pages_.front();
            const decltype(page.names) logged(names_.upper_bound(page.after),
                                              names_.upper_bound(std::max(page.after, page.next)));
            if (page.next < page.after || (page.after >= complete_after_ && page.names != logged)) {
                cluster_.fail(fmt::format("C3: the reader got {} of the {} names from {} to {}",
                                          page.names.size(),
                                          logged.size(),
                                          page.after,
                                          page.next));
            }
        }
    }

    // Runs `call` on the client, which gives it the callback for its end.
    template <typename Call>
    void on_client(size_t client, Calls& calls, size_t most, Call call) {
        Process& process = cluster_.client(client);
        if (!process.loop || !process.started) return;
        if (calls.start != process.starts) calls = {process.starts};
        if (calls.count >= most) return;
        ++calls.count;
        const auto done = [&calls, start = calls.start](const auto&) {
            if (calls.start == start) --calls.count;
        };
        process.loop->post([=, &process] { call(*process.vfs, done); });
    }

    void read() {
        const Nanos now = cluster_.world.now();
        if (expires_ && !finishing_ && random_.chance(1, 100)) reads_again_at_ = now + 6 * kSecond;
        if (now < reads_again_at_ || has_read_to_end_) return;
        wire::ReadChangesT op;
        op.generation = cursor_.generation;
        op.after = read_to_ = read_to_ == 0 ? cursor_.number : read_to_;
        op.wait_ms = finishing_ ? 0 : 1'000;
        op.limit = static_cast<uint32_t>(random_.chance(1, 4) ? random_.between(1, 20) : 0);
        on_client(1, reads_, 1, [=, this, is_last = finishing_](client::Vfs& vfs, auto done) {
            vfs.parts().meta().query({}, op, [=, this](const client::MetaAnswer& answer) {
                done(answer);
                if (!answer.reply.change_page) return;
                take(op.after, *answer.reply.change_page);
                has_read_to_end_ = is_last && answer.reply.change_page->at_end;
            });
        });
    }

    void take(uint64_t after, const wire::ChangePageT& got) {
        Page page{after, got.after};
        for (const auto& record : got.records) {
            if (is_name_record(record->kind)) page.names.emplace_back(record->number, record->ino);
            if (record->kind != wire::ChangeKind::gap) continue;
            if (!expires_) cluster_.fail("C3: a gap, although no record has expired");
            page.after = record->number;
            ++gaps_;
        }
        read_to_ = got.after;
        pages_.push_back(std::move(page));
    }

    std::string any_name() { return std::string(1, static_cast<char>('a' + random_.below(3))); }
    // On a random way down from /changes, which must exist.
    std::string any_directory() {
        std::string path = "/changes";
        for (uint64_t steps = random_.below(4); steps > 0; --steps) {
            const std::string child = path + "/" + any_name();
            if (entry_at(child).type == DT_DIR) path = child;
        }
        return path;
    }
    LoggedTree::Entry entry_at(const std::string& path) const {
        const auto found = tree_->entries().find(path);
        return found == tree_->entries().end() ? LoggedTree::Entry() : found->second;
    }

    // Any of these may fail.
    void change_names() {
        const bool has_top = bool(entry_at("/changes").ino);
        const std::string path = any_directory(), name = any_name(), new_name = any_name();
        const InodeId dir = entry_at(path).ino, new_dir = entry_at(any_directory()).ino;
        const LoggedTree::Entry entry = entry_at(path + "/" + name);
        const uint64_t choice = random_.below(20);
        on_client(0, changes_, kCallsMax, [=](client::Vfs& vfs, auto done) {
            if (!has_top) return vfs.mkdir({.check = true}, kRootInode, "changes", 0755, done);
            if (!entry.ino && choice < 12) return vfs.mkdir({}, dir, name, 0755, done);
            if (!entry.ino) return vfs.symlink({}, dir, name, "target", done);
            const uint32_t flags = choice < 3 ? wire::kRenameExchange : 0;
            if (choice < 10) return vfs.rename({}, dir, name, new_dir, new_name, flags, done);
            if (entry.type != DT_DIR && choice < 14)
                return vfs.link({}, entry.ino, new_dir, new_name, done);
            if (entry.type != DT_DIR) return vfs.unlink({}, dir, name, done);
            if (choice < 18) return vfs.rmdir({}, dir, name, done);
            const bool clones = choice == 18;
            wire::StartTreeJobT job;
            job.kind = clones ? wire::TreeJobKind::clone : wire::TreeJobKind::remove;
            job.top = entry.ino.value;
            job.parent = dir.value;
            job.name = clones ? new_name : name;
            wire::MutationOpUnion op;
            op.Set(std::move(job));
            vfs.parts().meta().mutate(client::Change::plain, {}, std::move(op), done);
        });
    }

    void overwrite(size_t client) {
        Image& image = images_[client];
        if (image.calls.start != cluster_.client(client).starts) image.file.reset();
        if (finishing_ ? !image.file : !random_.chance(1, 4)) return;
        const std::string name = fmt::format("image{}", ticks_ * images_.size() + client);
        on_client(client, image.calls, 1, [=, this, &image](client::Vfs& vfs, auto done) {
            const auto close = [=, &vfs, &image] {
                vfs.release(std::exchange(image.file, std::nullopt)->handle, done);
            };
            if (!image.file) {
                return vfs.create({}, kRootInode, name, 0644, 2, [=, &image](const auto& file) {
                    if (file) image.file = *file;
                    done(file);
                });
            }
            if (finishing_) return close();
            const auto synced = [=, this, &image, after = cursor_.number](const Status& status) {
                if (!status.is_ok()) return close();
                synced_after_[image.file->attr.ino] = after;
                done(status);
            };
            const Bytes block(2 * kBlockSize, static_cast<uint8_t>(ticks_));
            const auto handle = image.file->handle;
            vfs.write({}, handle, 0, Buffer::copy_of(block), [=, &vfs](const auto& written) {
                written ? vfs.fsync({}, handle, true, synced) : close();
            });
        });
    }

    void administer() {
        const Json snapshot = {{"path", "/changes"}, {"name", any_name()}};
        switch (random_.below(6)) {
            case 0: return order({"PUT", "/trash/time", {{"path", "/changes"}, {"keep", "1m"}}});
            case 1: return order({"POST", "/trash/restore", {{"path", any_directory()}}});
            case 2: return order({"POST", "/snapshots/rollback", snapshot});
            case 3: return order({"DELETE", "/snapshots", snapshot});
            default: return order({"POST", "/snapshots", snapshot});
        }
    }

    void order(const ApiRequest& request) {
        metad::MetadServer* server = cluster_.leader();
        const metad::Leader* leader = server ? server->service().leader() : nullptr;
        if (leader == nullptr) return;
        leader->loop.post([=] {
            server->admin().answer(request, [=](const ApiAnswer& answer) {
                LFS_LOG(debug, "{} {}: {}", request.method, request.path, answer.json.compact());
            });
        });
    }

    Cluster& cluster_;
    Prng random_;
    const bool expires_;
    uint64_t ticks_ = 0;
    bool finishing_ = false;

    std::optional<LoggedTree> tree_;
    metad::ChangeCursor cursor_;
    std::map<uint64_t, InodeId> names_;  // the name records, by number
    uint64_t complete_after_ = 0;        // `names_` lacks none after this number

    std::array<Image, 2> images_;               // by client
    std::map<InodeId, uint64_t> synced_after_;  // the log's end before a file's last synced write
    std::map<InodeId, uint64_t> last_written_;  // its last `written` record

    Calls reads_, changes_;
    uint64_t read_to_ = 0;
    uint64_t gaps_ = 0;
    Nanos reads_again_at_ = 0;
    bool has_read_to_end_ = false;
    std::deque<Page> pages_;  // that are not checked yet
};

}  // namespace

std::unique_ptr<ChangeWatch> make_change_watch(Cluster& cluster, uint64_t seed) {
    return std::make_unique<ChangeLogWatch>(cluster, seed);
}

}  // namespace lumeofs::sim
