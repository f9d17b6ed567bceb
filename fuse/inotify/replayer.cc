// SPDX-License-Identifier: Apache-2.0
#include "fuse/inotify/replayer.h"

#include <algorithm>
#include <cerrno>
#include <utility>

#include "common/env/daemon.h"
#include "fuse/serving/session.h"

namespace lumeofs::fusefs {
namespace {

constexpr int kReplayTries = 4;
constexpr auto kOrdinaryIdentity = ReplayThread::Identity::ordinary;

}  // namespace

Replayer::Replayer(RealLoop& loop, Session& session)
    : loop_(loop),
      session_(session),
      host_{session.known_nodes(), session.vfs().root()},
      thread_(loop) {
    host_.reply = [&session](uint64_t unique, int error, View body) {
        return session.reply(unique, error, body);
    };
    host_.getattr = std::bind_front(&Replayer::get_attributes, this);
    host_.void_attributes = [&session](InodeId node) { session.forget_attributes(node); };
    host_.count_lookup = [&session](const client::Attr& attr) { session.named(attr, Place()); };
}

// As for a change of attributes: no earlier raise of the size may come after the reply.
void Replayer::get_attributes(InodeId file,
                              Nanos patience,
                              const client::Done<client::Attr>& done) {
    const client::Done<client::Attr> first = client::once(done);
    const TimerId timer = loop_.after(patience, [first] { first(Status(Errc::timedout)); });
    const auto answered = [=, this](const Result<client::Attr>& attr) {
        const Task pass_on = lifetime_.guard([=, this] {
            loop_.cancel(timer);
            first(attr);
        });
        Notifier* notifier = session_.notifier();
        attr&& notifier ? notifier->raise_size(session_.number(file), 0, pass_on) : pass_on();
    };
    session_.vfs().getattr({}, file, 0, lifetime_.guard(answered));
}

// A running replay keeps its mark at the barrier, and gets no further answer.
void Replayer::end() {
    lifetime_.end();
    loop_.forget_tasks();
    thread_.end();
    script_.reset();
    send_delayed();
}

// A lookup must not wait (V6), so the kernel is made to ignore a size that the replay could undo.
void Replayer::before_naming(InodeId node) {
    if (const auto watched = host_.has_returned.find(node); watched != host_.has_returned.end())
        watched->second = true;
    if (node && script_ && script_->resized() == node) session_.forget_attributes(node);
}

bool Replayer::delays_attributes(InodeId file, const Task& then) {
    if (!script_ || script_->resized() != file) return false;
    delayed_.push_back(then);
    return true;
}

void Replayer::send_delayed() {
    for (const Task& send : std::exchange(delayed_, {})) send();
}

void Replayer::attributes_sent(const client::Attr& attr) {
    if (attr.ino == host_.root) host_.root_attr = attr;
}

bool Replayer::replays_at(const Place& place) const {
    return std::ranges::find(places_, place) != places_.end();
}

ReplayCalls::Entry Replayer::entry_of(const ScriptedName& name) const {
    return {session_.number(name.place.parent), name.place.name};
}

// This is the only place that gives the thread the identity of replays.
void Replayer::run(std::unique_ptr<Script> script,
                   ReplayThread::Job job,
                   const std::function<void(const Script&, int error)>& done) {
    script_ = std::move(script);
    session_.barrier().begin(thread_.id());
    thread_.run(ReplayThread::Identity::replay, std::move(job), [=, this](int error) {
        session_.barrier().finish();
        is_read_only_ |= error == EROFS;
        const std::unique_ptr<Script> finished = std::move(script_);
        finished->call_returned(error);
        send_delayed();
        done(*finished, error);
    });
}

// --- the mount and its directories

// The device number alone proves nothing: after an unmount, another file system may have it.
void Replayer::enter_mount(const client::StatusDone& done) {
    const auto failed = [=, this](const char* why) {
        leave_mount([=] { done(Status(Errc::io, why)); });
    };
    const auto entered = [=, this](int error) {
        if (error == EROFS) return failed("the mount is read-only");
        if (error != 0) return failed("the mount is not at its mount point");
        hidden_ = host_.known.unused_number();
        const Place place{host_.root, ".lumeofs-" + std::to_string(system_random())};
        hold_by_name({place, S_IFDIR, hidden_}, [=, this](int refusal) {
            if (refusal != 0) return failed("the client lacks the capabilities of root");
            held_ = {host_.root, hidden_};
            done(Status());
        });
    };
    const auto enter = [point = session_.options().mount_point, device = session_.device()](
                           ReplayCalls& calls) { return calls.enter_mount(point, device); };
    thread_.run(kOrdinaryIdentity, enter, entered);
}

void Replayer::leave_mount(const Task& done) {
    held_.clear();
    is_read_only_ = false;
    const auto leave = [](ReplayCalls& calls) { return calls.leave_mount(), 0; };
    thread_.run(kOrdinaryIdentity, leave, [done](int) { done(); });
}

void Replayer::drop(InodeId directory, const Task& done) {
    if (directory == host_.root || held_.erase(directory) == 0) return done();
    const auto job = [directory](ReplayCalls& calls) { return calls.drop(directory.value), 0; };
    thread_.run(kOrdinaryIdentity, job, [done](int) { done(); });
}

// A watch keeps a directory's node in the kernel, but not its name. A handle needs the name too.
void Replayer::hold(InodeId directory, const std::function<void(bool is_held)>& done) {
    if (holds(directory)) return done(true);
    const auto tried = [=, this](int error) {
        if (error == 0) held_.insert(directory);
        done(error == 0);
    };
    const auto by_handle = [directory,
                            generation = host_.known.generation(directory)](ReplayCalls& calls) {
        return calls.hold_by_handle(directory.value, generation);
    };
    run(std::make_unique<Script>(host_, Script::kOnlyLookups, std::vector<ScriptedName>()),
        by_handle,
        [=, this](const Script&, int error) {
            error == 0 ? tried(0) : hold_by_path(directory, tried);
        });
}

// No program can find a directory that has no path, so it may get a name in the hidden one.
void Replayer::hold_by_path(InodeId directory,
                            const std::function<void(int error)>& done,
                            int tries) {
    const auto found = [=, this](const Result<std::string>& path) {
        const bool is_retired = host_.known.generations().is_retired(directory);
        if ((path.code() == Errc::noent || path.code() == Errc::stale) && !is_retired)
            return hold_by_name({hidden_place(), S_IFDIR, directory, true}, done);
        if (!path) return done(EIO);
        const auto walk = [directory, path = *path](ReplayCalls& calls) {
            return calls.hold_by_path(directory.value, path);
        };
        thread_.run(kOrdinaryIdentity, walk, [=, this](int error) {
            error == 0 || tries == kReplayTries ? done(error)
                                                : hold_by_path(directory, done, tries + 1);
        });
    };
    watch_for_return(directory);
    session_.vfs().path_of(directory, lifetime_.guard(found));
}

void Replayer::hold_by_name(const ScriptedName& name, const std::function<void(int error)>& done) {
    const auto job = [node = name.node, entry = entry_of(name)](ReplayCalls& calls) {
        return calls.hold_by_name(node.value, entry);
    };
    run(std::make_unique<Script>(host_, Script::kOnlyLookups, std::vector{name}),
        job,
        [done](const Script& script, int error) {
            done(error == 0 && !script.names()[0].was_looked_up ? ENODEV : error);
        });
}

// --- replays

void Replayer::replay(uint32_t change,
                      const std::vector<ScriptedName>& names,
                      const Call& call,
                      const Finished& finished,
                      int tries) {
    places_.clear();
    std::vector<ReplayCalls::Entry> entries;
    for (const ScriptedName& name : names) {
        places_.push_back(name.place);
        entries.push_back(entry_of(name));
    }
    const auto finish = [=, this](const Script& script) {
        places_.clear();
        finished(script);
    };
    // Before a creation the kernel always asks for the name. This one is refused after that.
    const auto expire_names = [entries](ReplayCalls& calls) {
        for (const ReplayCalls::Entry& entry : entries) calls.make(entry, false);
        return 0;
    };
    const auto expired = [=, this](const Script& script, int) {
        script.conflict() ? finish(script) : replay(change, names, call, finished, tries + 1);
    };
    auto script = std::make_unique<Script>(host_, change, names);
    ReplayThread::Job job = call(*script);
    run(std::move(script), std::move(job), [=, this](const Script& tried, int) {
        if (tried.has_succeeded() || tried.conflict() || tried.has_timed_out() ||
            tries == kReplayTries)
            return finish(tried);
        run(std::make_unique<Script>(host_, Script::kOnlyLookups, names), expire_names, expired);
    });
}

void Replayer::touch_directory(InodeId directory, const Finished& finished) {
    const uint64_t number = session_.number(directory);
    run(
        std::make_unique<Script>(host_, FUSE_REMOVEXATTR, std::vector<ScriptedName>(), directory),
        [number](ReplayCalls& calls) { return calls.touch_directory(number); },
        [finished](const Script& script, int) { finished(script); });
}

}  // namespace lumeofs::fusefs
