// SPDX-License-Identifier: Apache-2.0
#include "fuse/serving/expiry_trial.h"

#include <utility>

#include "common/env/daemon.h"
#include "fuse/nodes/walk.h"

namespace lumeofs::fusefs {

ExpiryTrial::ExpiryTrial(RealLoop& loop, Notifier& notifier, dev_t device, std::string mount_point)
    : notifier_(notifier),
      device_(device),
      mount_point_(std::move(mount_point)),
      name_(".lumeofs-" + std::to_string(system_random())),
      threads_(loop) {}

void ExpiryTrial::run(const std::function<void(bool works)>& done) {
    look([=, this] {
        if (lookups_ != 1) return done(false);
        notifier_.expire(
            kFuseRoot, {name_}, [=, this] { look([=, this] { done(lookups_ > 1); }); });
    });
}

void ExpiryTrial::look(const Task& then) {
    if (ended_) return;
    job_ = threads_.start([this] { Walk().run(mount_point_, device_, "/" + name_); },
                          [=, this] { ended_ ? void() : Task(then)(); });
}

bool ExpiryTrial::answer(Request& request, const std::string& name) {
    if (name != name_) return false;
    ++lookups_ == 1 ? request.trial_entry(KnownNodes::spare_number())
                    : request.error(Status(Errc::noent));
    return true;
}

}  // namespace lumeofs::fusefs
