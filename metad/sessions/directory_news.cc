// SPDX-License-Identifier: Apache-2.0
#include "metad/sessions/directory_news.h"

#include <sys/stat.h>

#include <algorithm>

#include "common/wire/codec.h"
#include "common/wire/footprint.h"
#include "common/wire/method.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kShownBits = size_t{1} << 20;  // 128 KiB for each mount

bool was_shown(const LiveSession& session, InodeId directory) {
    return !session.news.shown.empty() && session.news.shown[directory.value % kShownBits];
}

bool moves(const wire::MutationT& mutation) {
    return std::ranges::any_of(wire::footprint_of(mutation.op).names,
                               &wire::Footprint::Name::moved);
}

bool may_remove_directory(const wire::MutationOpUnion& op) {
    if (const auto* unlink = op.AsUnlink()) return unlink->directory;
    if (const auto* entry = op.AsChangeEntry()) return entry->action == wire::EntryAction::rmdir;
    const auto* batch = op.AsTreeBatch();
    return batch && !batch->steps.empty() &&
           batch->steps.front()->action == wire::TreeAction::remove;
}

}  // namespace

void DirectoryNews::shown(LiveSession& session, InodeId directory) {
    if (!session.news.wanted) return;
    if (session.news.shown.empty()) session.news.shown.resize(kShownBits);
    session.news.shown[directory.value % kShownBits] = true;
}

bool DirectoryNews::concerns_others(const Clients& clients, SessionId session, InodeId directory) {
    return std::ranges::any_of(clients.sessions, [&](const auto& entry) {
        return entry.first != session && was_shown(entry.second, directory);
    });
}

// By the time of the commit more sessions may have been shown it, so their bits do not count here.
std::vector<InodeId> DirectoryNews::concerned(const wire::MutationT& mutation) {
    if (!may_remove_directory(mutation.op) && !moves(mutation)) return {};
    const bool others = std::ranges::any_of(clients_.sessions, [&](const auto& entry) {
        return entry.second.news.wanted && entry.first.value != mutation.session;
    });
    if (!others) return {};
    std::vector<InodeId> directories = leader_.state.lease_targets(mutation.op);
    std::erase_if(directories, [this](InodeId ino) {
        const auto attr = leader_.state.inode(ino);
        return !attr || !S_ISDIR(attr->mode);
    });
    return directories;
}

bool DirectoryNews::tell(const wire::MutationT& mutation,
                         const std::vector<InodeId>& directories,
                         Task done) {
    Wait wait{SessionId{mutation.session}, {}, {}, std::move(done)};
    for (const auto& name : wire::footprint_of(mutation.op).names)
        wait.parents.push_back(name.parent);
    if (wait.parents.front() != wait.parents.back()) wait.parents.emplace_back();
    wire::RecallT news;
    news.number = ++last_number_;
    news.kind = moves(mutation) ? wire::RecallKind::moved : wire::RecallKind::removed;
    std::vector<InodeId> changed = directories;
    // Some steps of a batch may have failed.
    if (mutation.op.AsTreeBatch() && news.kind == wire::RecallKind::removed)
        std::erase_if(changed, [this](InodeId ino) { return bool(leader_.state.place_of(ino)); });
    for (auto& [id, session] : clients_.sessions) {
        news.directories.clear();
        for (InodeId directory : changed) {
            if (was_shown(session, directory)) news.directories.push_back(directory.value);
        }
        if (id == wait.author || !session.peer || news.directories.empty()) continue;
        news.session = id.value;
        session.peer->push(static_cast<uint16_t>(Method::recall), wire::encode<wire::Recall>(news));
        if (leader_.loop.now() >= session.news.excused_until && !waits_in(id, wait.parents))
            wait.left.insert(id);
    }
    if (wait.left.empty()) return false;
    // The author may not know which ones its names meant, and must not show them as they were (I7).
    for (InodeId directory : directories)
        clients_.readers.recall(wait.author, directory, leader_.loop.now());
    waits_.emplace(news.number, std::move(wait));
    leader_.loop.after(kPatience, leader_.guarded([this, number = news.number] { end(number); }));
    return true;
}

bool DirectoryNews::waits_in(SessionId session, const std::vector<InodeId>& parents) const {
    return std::ranges::any_of(waits_, [&](const auto& entry) {
        const Wait& wait = entry.second;
        return wait.author == session &&
               std::ranges::find_first_of(wait.parents, parents) != wait.parents.end();
    });
}

void DirectoryNews::followed(SessionId session, uint64_t number) {
    const auto wait = waits_.find(number);
    if (wait == waits_.end()) return;
    wait->second.left.erase(session);
    if (wait->second.left.empty()) end(number);
}

void DirectoryNews::end(uint64_t number) {
    const auto wait = waits_.extract(number);
    if (!wait) return;
    for (SessionId late : wait.mapped().left) {
        if (LiveSession* session = clients_.sessions.active(late))
            session->news.excused_until = leader_.loop.now() + kExcused;
    }
    wait.mapped().done();
}

}  // namespace lumeofs::metad
