// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/name_kernel.h"

#include <sys/stat.h>

namespace lumeofs::sim {

NameKernel::NameKernel(Process& client, Prng random, bool expires)
    : loop_(*client.loop), vfs_(*client.vfs), random_(random) {
    client::KernelCaches caches;
    caches.forget_attr = [this](InodeId ino) { changed(ino); };
    if (expires) {
        caches.expire_names = [this](InodeId dir, auto names, const Task& done) {
            std::ranges::sort(names);
            loop_.after(random_.chance(1, 20) ? 100 * kMillisecond : 0,  // its thread
                        [=, this] { expire(dir, names, done); });
        };
    }
    vfs_.set_kernel_caches(caches);
}

// Less than KernelView::kSettle, as POSIX.md assumes.
void NameKernel::late(Task task) {
    const Nanos most = random_.chance(1, 3) ? 30 * kMillisecond : 100 * kMicrosecond;
    loop_.after(static_cast<Nanos>(random_.below(static_cast<uint64_t>(most))), std::move(task));
}

void NameKernel::lock(InodeId dir, Task then) {
    const auto [lock, free] = locked_.try_emplace(dir);
    free ? then() : lock->second.push_back(std::move(then));
}

void NameKernel::unlock(InodeId dir) {
    std::deque<Task>& waiting = locked_.at(dir);
    if (waiting.empty()) return void(locked_.erase(dir));
    loop_.post(std::move(waiting.front()));
    waiting.pop_front();
}

void NameKernel::with_locks(std::set<InodeId> directories,
                            const std::function<void(Task)>& change) {
    if (directories.empty()) return change([] {});
    const InodeId dir = directories.extract(directories.begin()).value();
    lock(dir, [=, this] {
        with_locks(directories, [=, this](const Task& unlock_others) {
            change([=, this] {
                unlock_others();
                unlock(dir);
            });
        });
    });
}

void NameKernel::expire(InodeId dir, std::vector<std::string> names, const Task& done) {
    if (names.empty()) return done();
    lock(dir, [=, this]() mutable {
        if (const auto kept = names_.find({dir, names.back()}); kept != names_.end())
            kept->second.until = 0;
        names.pop_back();
        unlock(dir);
        loop_.after(random_.chance(1, 4) ? kMillisecond : 0,
                    [=, this] { expire(dir, names, done); });
    });
}

void NameKernel::look_up(const Name& name, const client::Done<InodeId>& done) {
    stat(name.first, [=, this](const auto& dir) { dir ? find(name, done) : done(dir.status()); });
}

void NameKernel::find(const Name& name, const client::Done<InodeId>& done) {
    const auto had = names_.find(name);
    if (had != names_.end() && had->second.until > loop_.now()) return done(had->second.value);
    const InodeId old = had == names_.end() ? InodeId{} : had->second.value;
    with_locks(old ? std::set<InodeId>{} : std::set{name.first}, [=, this](const Task& unlock) {
        const auto answered = [=, this, asked = version_](const Result<client::Attr>& attr) {
            late([=, this, then = loop_.now()] {
                const auto now = names_.find(name);
                const bool same = !old || (now != names_.end() && now->second.value == old);
                if (same) names_.erase(name);
                if (attr && same && (!old || attr->ino == old))
                    names_[name] = {attr->ino, then + attr->name_time};
                if (attr) keep(*attr, then, asked);
                unlock();
                attr ? done(attr->ino) : done(attr.status());
            });
        };
        vfs_.lookup({}, name.first, name.second, answered);
    });
}

bool NameKernel::has_attr(InodeId ino) const {
    const auto kept = attrs_.find(ino);
    return kept != attrs_.end() && kept->second.until > loop_.now();
}

void NameKernel::stat(InodeId ino, const client::Done<client::Attr>& done) {
    if (has_attr(ino)) return done(attrs_.at(ino).value);
    vfs_.getattr({}, ino, 0, [=, this, asked = version_](const Result<client::Attr>& attr) {
        late([=, this, then = loop_.now()] {
            if (attr) keep(*attr, then, asked);
            done(attr);
        });
    });
}

void NameKernel::keep(const client::Attr& attr, Nanos answered, uint64_t asked) {
    if (changed_[attr.ino] > asked) return;
    changed_[attr.ino] = ++version_;
    attrs_[attr.ino] = {attr, answered + attr.attr_time};
}

void NameKernel::named(const Name& name, const client::Attr& attr, Nanos answered) {
    const bool is_new_file = S_ISREG(attr.mode) && attr.nlink == 1;
    names_[name] = {attr.ino, answered + attr.name_time};
    changed(attr.ino);
    if (is_new_file) keep(attr, answered, version_);
}

void NameKernel::moved(const Name& from, const Name& to) {
    names_.erase(to);
    if (const auto kept = names_.extract(from)) names_[to] = kept.mapped();
}

void NameKernel::changed(InodeId ino) {
    attrs_.erase(ino);
    changed_[ino] = ++version_;
}

std::map<NameKernel::Name, InodeId> NameKernel::names() const {
    std::map<Name, InodeId> valid;
    for (const auto& [name, kept] : names_) {
        if (kept.until > loop_.now() && has_attr(name.first)) valid[name] = kept.value;
    }
    return valid;
}

std::vector<client::Attr> NameKernel::attrs() const {
    std::vector<client::Attr> valid;
    for (const auto& [ino, kept] : attrs_) {
        if (kept.until > loop_.now()) valid.push_back(kept.value);
    }
    return valid;
}

}  // namespace lumeofs::sim
