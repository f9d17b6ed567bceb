// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/nester.h"

#include <fmt/format.h>

#include "client/mount.h"
#include "tests/support/world/acl_bytes.h"

namespace lumeofs::sim {
namespace {

constexpr uint32_t kNewForWriting = 1 | client::OpenMode::kExclusive;
constexpr uint32_t kPageBytes = 100;  // three names
constexpr const char* kMark = "user.nest";

}  // namespace

Nester::Nester(Cluster& cluster, size_t client, Prng random, Remove let_remove)
    : Program(cluster, client, random), let_remove_(std::move(let_remove)) {}

void Nester::try_to_remove(const std::string& nest) {
    soon(5 * kMillisecond, [=, this] { vfs_.rmdir({}, kRootInode, nest, [](const Status&) {}); });
}

void Nester::round() {
    files_.clear();
    name_ = fmt::format("nest{}", random_.next());
    const auto made = [this](const auto& attr) {
        nest_ = attr->ino;
        const auto next = [this](const auto&) { fill(random_.between(1, 8)); };
        if (!has_default_acl()) return next(Status());
        const std::string name(kDefaultAclName);
        vfs_.setxattr({}, nest_, name, acl_bytes(0770, 100), 0, then("setfacl", next));
    };
    vfs_.mkdir({}, kRootInode, name_, 0755, then("mkdir", made));
}

void Nester::fill(size_t files) {
    if (files_.size() == files) return list(0, {}, [this] { read_mark(); });
    const std::string name = std::to_string(files_.size());
    const auto made = [=, this](const auto& opened) {
        files_.insert(name);
        vfs_.release(opened->handle, [](const Status&) {});
        if (random_.chance(1, 6)) let_remove_(name_);
        const auto next = [=, this](const auto&) {
            soon(2 * kMillisecond, [=, this] { fill(files); });
        };
        if (name != "0") return next(Status());
        marked_ = opened->attr.ino;
        vfs_.setxattr({}, marked_, kMark, mark(), 0, then("setxattr", next));
    };
    vfs_.create({}, nest_, name, 0644, kNewForWriting, then("create", made));
}

// Each piece through a new handle, which has nothing of the piece before: as after seekdir(3).
void Nester::list(uint64_t cookie, const std::multiset<std::string>& seen, const Task& next) {
    const auto listed = [=, this](const Result<client::DirPage>& page) {
        std::multiset<std::string> all = seen;
        for (const client::DirEntry& entry : page->entries) {
            if (!entry.name.starts_with('.')) all.insert(entry.name);
        }
        if (!page->entries.empty()) {
            if (random_.chance(1, 6)) let_remove_(name_);
            const uint64_t last = page->entries.back().cookie;
            return soon(10 * kMillisecond, [=, this] { list(last, all, next); });
        }
        if (all == files_) return next();
        fail(fmt::format("{} names are listed, of {}", all.size(), files_.size()));
    };
    const auto opened = [=, this](const auto& dir) {
        vfs_.readdir({}, *dir, cookie, kPageBytes, then("readdir", listed));
        vfs_.releasedir(*dir);
    };
    vfs_.opendir({}, nest_, then("opendir", opened));
}

void Nester::read_mark() {
    const auto read = [this](const Result<Bytes>& value) {
        *value == mark() ? read_acl() : fail("its extended attribute has changed");
    };
    vfs_.getxattr({}, marked_, kMark, then("getxattr", read));
}

void Nester::read_acl() {
    if (!has_default_acl()) return use_removed();
    const auto read = [this](const Result<Bytes>& acl) {
        *acl == acl_bytes(0640, 100) ? use_removed() : fail("its ACL is not the inherited one");
    };
    vfs_.getxattr({}, marked_, std::string(kAclName), then("getfacl", read));
}

void Nester::use_removed() {
    const auto made = [this](const auto& opened) {
        const client::HandleId file = opened->handle;
        const auto synced = [=, this](const auto&) {
            vfs_.release(file, [](const Status&) {});
            random_.chance(1, 4) ? remove_by_job() : clear();
        };
        const auto written = [=, this](const auto&) {
            vfs_.fsync({}, file, false, then("fsync of a removed file", synced));
        };
        const auto removed = [=, this](const auto&) {
            const Buffer data = Buffer::copy_of(Bytes(random_.between(1, 9'000), 7));
            vfs_.write({}, file, 0, data, then("write", written));
        };
        vfs_.unlink({}, nest_, "open", then("unlink", removed));
    };
    vfs_.create({}, nest_, "open", 0644, kNewForWriting, then("create", made));
}

void Nester::remove_by_job() {
    wire::StartTreeJobT job;
    job.top = nest_.value;
    job.parent = kRootInode.value;
    job.name = name_;
    wire::MutationOpUnion op;
    op.Set(std::move(job));
    doing = "starting a job";
    const auto started = [this](const client::MetaAnswer& answer) {
        if (answer.status.code() == Errc::nosys) return clear();
        // Other workloads run jobs too. The command line waits for its turn likewise.
        if (answer.status.code() == Errc::again)
            return soon(500 * kMillisecond, [this] { remove_by_job(); });
        answer.status.is_ok() ? await_job(answer.reply.changes) : fail(answer.status.to_string());
    };
    vfs_.parts().meta().mutate(client::Change::plain, {}, std::move(op), started);
}

void Nester::await_job(uint64_t id) {
    const auto looked = [this](const Result<client::Attr>& found) {
        if (found) return fail("a name is still there after its job");
        soon(4 * kSecond, [this] { begin(); });
    };
    const auto answered = [=, this](const client::MetaAnswer& answer) {
        const std::vector<Json> jobs = Json::parse(as_text(answer.reply.data)).items();
        if (!jobs.empty() && jobs[0]["ended_at"].is_null())
            return soon(200 * kMillisecond, [=, this] { await_job(id); });
        // Another client may have removed the emptied nest first.
        if (jobs.empty() || jobs[0]["state"].text() != "done")
            return soon(4 * kSecond, [this] { begin(); });
        if (id % 2 == 0) return vfs_.lookup({}, kRootInode, name_, looked);
        vfs_.lookup({}, nest_, "0", looked);
    };
    wire::GetTreeJobsT op;
    op.job = id;
    doing = "waiting for a job";
    vfs_.parts().meta().query({}, op, answered);
}

// Once it is empty, another client may be first.
void Nester::clear() {
    if (files_.empty()) {
        doing = "rmdir";
        return vfs_.rmdir({}, kRootInode, name_, [this](const Status&) {
            soon(4 * kSecond, [this] { begin(); });
        });
    }
    const auto removed = [this](const auto&) {
        const Task next = [this] { clear(); };
        files_.empty() || random_.chance(2, 3) ? soon(kMillisecond, next) : list(0, {}, next);
    };
    vfs_.unlink({}, nest_, files_.extract(files_.begin()).value(), then("unlink", removed));
}

}  // namespace lumeofs::sim
