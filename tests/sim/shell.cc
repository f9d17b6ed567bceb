// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/shell.h"

#include <fmt/format.h>

#include <utility>

#include "client/mount.h"
#include "common/base/log.h"

namespace lumeofs::sim {
namespace {

using Act = LossBook::Act;
using ChangeKind = LossBook::Change::Kind;
using client::StatusDone;

void run_from(const std::shared_ptr<std::vector<Command>>& all, size_t at, const StatusDone& done) {
    if (at == all->size()) return done(Status());
    (*all)[at](
        [=](const Status& status) { status.is_ok() ? run_from(all, at + 1, done) : done(status); });
}

}  // namespace

Command in_sequence(std::vector<Command> commands) {
    const auto all = std::make_shared<std::vector<Command>>(std::move(commands));
    return [all](const StatusDone& done) { run_from(all, 0, done); };
}

Command when_reached(std::function<Command()> make) {
    return [make = std::move(make)](const StatusDone& done) { make()(done); };
}

Command ignoring_failure(Command command) {
    return [command = std::move(command)](const StatusDone& done) {
        command([done](const Status&) { done(Status()); });
    };
}

Command just(Task task) {
    return [task = std::move(task)](const StatusDone& done) {
        task();
        done(Status());
    };
}

// --- the job

Shell::Shell(ShellHost& host, client::Author author, Prng random)
    : host_(host),
      author_(author),
      random_(random),
      name_(fmt::format("job{}", ++host.last_pid)),
      top_{.name = ".", .ino = host.directory} {}

void Shell::run(const Command& script, const StatusDone& done) {
    hazards_ = host_.book.hazards();
    began_ = host_.book.now();
    in_sequence({spawn(author_), script})([this, done](const Status& status) {
        std::vector<Command> exit;
        for (Path& file : paths_) {
            if (file.handle != 0) exit.push_back(ignoring_failure(close(file)));
        }
        in_sequence(std::move(exit))([=, this](const Status&) {
            ended_ = host_.book.now();
            done(status);
        });
    });
}

Shell::Path& Shell::path(const Path& parent, std::string name) {
    return paths_.emplace_back(Path{&parent, std::move(name)});
}

Command Shell::spawn(client::Author author) {
    return just([this, author] {
        caller_ = {.uid = author.uid, .gid = author.uid, .pid = ++host_.last_pid, .author = author};
    });
}

Command Shell::sleep(Nanos most) {
    return [this, most](const StatusDone& done) {
        World& world = host_.cluster.world;
        const auto time = static_cast<Nanos>(random_.below(static_cast<uint64_t>(most)));
        world.at(world.now() + time, [done] { done(Status()); });
    };
}

void Shell::fail(const std::string& what) const {
    host_.cluster.fail(fmt::format("{} ({}): {}", name_, name_of(author_), what));
}

// --- calls

// For the answer to a call: `effect` comes first if it has succeeded.
template <typename Effect>
auto Shell::on_ok(Effect effect, StatusDone done) {
    return [this, effect, done = std::move(done)](const auto& result) {
        if (host_.mount.has_died()) return;
        if (result.is_ok()) effect(result);
        done(to_status(result));
    };
}

Command Shell::call(LossBook::Call kind, Path& subject, Request request, Errc allowed) {
    return [=, this, &subject](const StatusDone& done) {
        const auto entry = std::make_shared<LossBook::Call>(kind);
        entry->author = caller_.author;
        entry->may_end_fence = !is_tracked_ && kind.act == Act::remove;
        const auto send = [=, this, &subject](client::Vfs& vfs, const StatusDone& answer) {
            if (entry->began == 0) host_.book.begin(entry.get());
            client::Caller caller = caller_;
            caller.request = host_.mount.request_id();
            request(vfs, caller, [=, this, &subject](const Status& status) {
                if (subject.ino) host_.mount.ledger().used(subject.ino);
                answer(status);
            });
        };
        const bool is_repeatable = std::string_view(kind.name) == "lookup";
        host_.mount.call(send, is_repeatable, [=, this, &subject](const Status& status) {
            ++host_.calls;
            host_.book.end(entry.get(), status.is_ok());
            LFS_LOG(debug,
                    "{} ({}): {} {} (inode {}): {}",
                    name_,
                    name_of(entry->author),
                    entry->name,
                    subject.name,
                    subject.ino.value,
                    status.to_string());
            if (status.is_ok()) host_.on_success(entry->name);
            if (!status.is_ok() && status.code() != allowed) judge(*entry, subject, status);
            done(status);
        });
    };
}

void Shell::judge(const LossBook::Call& call, const Path& subject, const Status& status) {
    const bool is_unlink = std::string_view(call.name) == "unlink";
    if (status.code() == Errc::nospc && host_.was_full() && !is_unlink) return;
    if (!is_undisturbed()) return;
    if (status.code() == Errc::io && (call.may_be_refused || errors_due_-- > 0)) return;
    fail(fmt::format("L4: {} of {} by {} has failed without a loss that concerns it: {}",
                     call.name,
                     subject.name,
                     name_of(call.author),
                     status.to_string()));
}

void Shell::note(ChangeKind kind, InodeId ino, const Path& at) {
    if (!is_tracked_) return;
    host_.book.add({kind, caller_.author, ino, at.location()});
}

// --- names. As the kernel does, each call first looks its names up.

Command Shell::lookup(Path& file) {
    const auto request = [&file](auto& vfs, const auto& caller, const StatusDone& done) {
        vfs.lookup(caller, file.parent->ino, file.name, [=, &file](const auto& attr) {
            file.ino = attr ? attr->ino : InodeId{};
            done(attr.code() == Errc::noent ? Status() : attr.status());
        });
    };
    return call({"lookup"}, file, request);
}

Command Shell::mkdir(Path& dir) {
    const auto made = [this, &dir](const Result<client::Attr>& attr) {
        dir.ino = attr->ino;
        note(ChangeKind::creation, dir.ino, dir);
        host_.names.push_back(dir.location());
    };
    const auto request = [=, this, &dir](auto& vfs, const auto& caller, const StatusDone& done) {
        vfs.mkdir(caller, dir.parent->ino, dir.name, 0777, on_ok(made, done));
    };
    return in_sequence({lookup(dir), call({"mkdir", Act::create, true}, dir, request)});
}

Command Shell::rename(Path& from, Path& to, uint32_t flags) {
    const auto renamed = [=, this, &from, &to](const Status&) {
        if (flags == 0) note(ChangeKind::new_name, from.ino, to);
    };
    const auto request = [=, this, &from, &to](auto& vfs, const auto& caller, const auto& done) {
        vfs.rename(caller,
                   from.parent->ino,
                   from.name,
                   to.parent->ino,
                   to.name,
                   flags,
                   on_ok(renamed, done));
    };
    return in_sequence(
        {lookup(from), lookup(to), call({"rename", Act::rename, true}, from, request)});
}

Command Shell::link(Path& from, Path& to) {
    const auto linked = [this, &to](const Result<client::Attr>& attr) {
        note(ChangeKind::new_name, attr->ino, to);
    };
    const auto request = [=, this, &from, &to](auto& vfs, const auto& caller, const auto& done) {
        if (!from.ino) return done(Status(Errc::noent));
        vfs.link(caller, from.ino, to.parent->ino, to.name, on_ok(linked, done));
    };
    return in_sequence(
        {lookup(from), lookup(to), call({"link", Act::rename, true}, from, request)});
}

Command Shell::unlink(Path& file) {
    const auto removed = [this, &file](const Status&) {
        note(ChangeKind::removal, file.ino, file);
    };
    const auto request = [=, this, &file](auto& vfs, const auto& caller, const StatusDone& done) {
        vfs.unlink(caller, file.parent->ino, file.name, on_ok(removed, done));
    };
    return in_sequence({lookup(file), call({"unlink", Act::remove, true}, file, request)});
}

Command Shell::truncate(Path& file, uint64_t size) {
    const auto request = [=, this, &file](auto& vfs, const auto& caller, const StatusDone& done) {
        if (!file.ino) return done(Status(Errc::noent));
        client::SetAttrs attrs;
        attrs.size = size;
        vfs.setattr(caller, file.ino, 0, attrs, on_ok([](const auto&) {}, done));
    };
    return in_sequence({lookup(file), call({"truncate", Act::remove, true}, file, request)});
}

// --- files

client::Done<client::Opened> Shell::opened(Path& file, uint32_t flags, StatusDone done) {
    const auto keep = [=, this, &file](const Result<client::Opened>& open) {
        host_.mount.ledger().opened(open->handle);
        file = {file.parent, file.name, open->attr.ino, open->handle, flags};
        host_.files.insert(file.ino);
    };
    return on_ok(keep, std::move(done));
}

Command Shell::create(Path& file, uint32_t flags, Errc allowed) {
    const auto made = [=, this, &file](const Status&) {
        if ((flags & client::OpenMode::kExclusive) != 0) note(ChangeKind::creation, file.ino, file);
        if (is_tracked_) host_.names.push_back(file.location());
    };
    const auto request = [=, this, &file](auto& vfs, const auto& caller, const StatusDone& done) {
        const auto answer = opened(file, flags, on_ok(made, done));
        vfs.create(caller, file.parent->ino, file.name, 0644, flags, answer);
    };
    const auto open_or_create = [=, this, &file] {
        const bool is_repeated = file.ino && !is_tracked_;
        return is_repeated ? open(file, flags)
                           : call({"create", Act::create, true}, file, request, allowed);
    };
    return in_sequence({lookup(file), when_reached(open_or_create)});
}

Command Shell::open(Path& file, uint32_t flags) {
    const auto request = [=, this, &file](auto& vfs, const auto& caller, const StatusDone& done) {
        vfs.open(caller, file.ino, flags, opened(file, flags, done));
    };
    const bool empties = (flags & client::OpenMode::kTruncate) != 0;
    return call({"open", empties ? Act::remove : Act::none, empties}, file, request);
}

Command Shell::write(Path& file, uint8_t byte, uint64_t size) {
    const auto written = [=, this, &file](const Result<uint64_t>&) {
        file.offset += size;
        host_.written.push_back(file.ino);
        if (!is_tracked_) return;
        const bool appends = (file.flags & client::OpenMode::kAppend) != 0;
        const ChangeKind kind = appends ? ChangeKind::append : ChangeKind::data;
        if (!file.data) file.data = &host_.book.add({kind, caller_.author, file.ino, {}, byte});
        file.data->size += size;
        file.data->last = host_.book.now();
    };
    const auto request = [=, this, &file](auto& vfs, const auto& caller, const StatusDone& done) {
        const Buffer data = Buffer::copy_of(Bytes(size, byte));
        vfs.write(caller, file.handle, file.offset, data, on_ok(written, done));
    };
    return in_sequence({just([&file] { file.is_reported = true; }),
                        call({"write", Act::none, true}, file, request),
                        just([&file] { file.is_reported = false; })});
}

Command Shell::fallocate(Path& file, uint32_t mode, uint64_t size) {
    const auto request = [=, &file](auto& vfs, const auto& caller, const StatusDone& done) {
        vfs.fallocate(caller, file.handle, mode, 0, size, done);
    };
    return call({"fallocate", Act::none, true}, file, request);
}

Command Shell::read(Path& file, uint64_t size) {
    const auto keep = [&file](const Result<client::ReadData>& data) {
        file.contents.clear();
        for (const Buffer& part : data->parts)
            file.contents.insert(file.contents.end(), part.view().begin(), part.view().end());
    };
    const auto request = [=, this, &file](auto& vfs, const auto& caller, const StatusDone& done) {
        vfs.read(caller, file.handle, 0, size, on_ok(keep, done));
    };
    return call({"read"}, file, request);
}

Command Shell::fsync(Path& file) {
    const auto request = [this, &file](auto& vfs, const auto& caller, const StatusDone& done) {
        vfs.fsync(caller, file.handle, random_.chance(1, 2), done);
    };
    return in_sequence({just([&file] { file.is_reported = true; }),
                        call({"fsync"}, file, request),
                        just([this, &file] {
                            file.is_reported = false;
                            if (is_tracked_) host_.synced.insert(file.ino);
                        })});
}

Command Shell::close(Path& file) {
    const auto request = [this, &file](auto& vfs, const auto& caller, const StatusDone& done) {
        vfs.close_descriptor(caller, file.handle, 1, [=, this, &file](const Status& status) {
            host_.mount.ledger().locks_changed(file.ino);
            done(status);
        });
    };
    const auto release = [this, &file](client::Vfs& vfs, const StatusDone& done) {
        vfs.release(file.handle, [](const Status&) {});
        if (host_.mount.has_died()) return;
        host_.mount.ledger().closed(std::exchange(file.handle, 0));
        done(Status());
    };
    return [=, this, &file](const StatusDone& done) {
        call({"close"}, file, request)([=, this, &file](const Status& status) {
            // The failure of a close counts as a report only to a program that also reads.
            const bool is_write_only = (file.flags & client::OpenMode::kAccess) == kWriteOnly;
            if (file.data && !file.is_reported && (status.is_ok() || is_write_only))
                file.data->unreportable_from = host_.book.now();
            host_.mount.call(release, true, [=](const Status&) { done(status); });
        });
    };
}

// --- the mount

Command Shell::sync() {
    const auto request = [](auto& vfs, const auto& caller, const StatusDone& done) {
        vfs.sync_all(caller, done);
    };
    return call({"sync", Act::barrier}, top_, request);
}

Command Shell::accept_loss() {
    const auto request = [this](auto& vfs, const auto& caller, const StatusDone& done) {
        host_.book.accepted(caller.uid);
        vfs.parts().losses().accept(caller.uid);
        done(Status());
    };
    return call({"accept"}, top_, request);
}

}  // namespace lumeofs::sim
