// SPDX-License-Identifier: Apache-2.0
#include "fuse/guard/standby_guards.h"

#include <sys/socket.h>

#include <cstdio>

namespace lumeofs::fusefs {

StandbyGuards::StandbyGuards(const GuardDirectory& directory,
                             OwnedFd lock,
                             std::string role,
                             std::optional<GuardPacket>& copy)
    : directory_(directory),
      lock_(std::move(lock)),
      role_(std::move(role)),
      copy_(copy),
      listener_(directory.listen()) {
    if (copy_) copy_->message.text = role_;
}

void StandbyGuards::add_sources(std::vector<pollfd>& sources) const {
    sources.push_back({listener_.get(), POLLIN, 0});
    for (const GuardLink& link : links_) sources.push_back({link.fd(), POLLIN, 0});
}

void StandbyGuards::serve() {
    if (!listener_) listener_ = directory_.listen();
    while (OwnedFd accepted{
        accept4(listener_.get(), nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK)}) {
        const GuardLink& link = links_.emplace_back(std::move(accepted));
        if (copy_) link.forward(*copy_);
        if (is_leaving_) link.send(GuardLink::Kind::stopping);
    }
    for (GuardLink& link : links_) receive_offers(link);
    links_.remove_if([this](const GuardLink& link) { return link.fd() < 0 && &link != offering_; });
}

void StandbyGuards::receive_offers(GuardLink& link) {
    while (std::optional<GuardPacket> packet = link.receive_now()) {
        if (packet->message.kind != GuardLink::Kind::offer) continue;
        if (offering_ != nullptr) {
            link.send(GuardLink::Kind::failed, "another guard is taking over");
        } else if (ClientProcess::adopt(*packet).pid() <= 0) {
            link.send(GuardLink::Kind::failed, "the guards must share a PID namespace (hostPID)");
        } else {
            offering_ = &link;
            offer_ = std::move(packet);
        }
    }
}

void StandbyGuards::publish(GuardPacket copy) {
    copy.message.kind = GuardLink::Kind::mount_copy;
    copy.message.text = role_;
    copy.message.generation = copy_ ? copy_->message.generation + 1 : 1;
    copy_ = std::move(copy);
    for (const GuardLink& link : links_) link.forward(*copy_);
    // Only the first write needs space, and without it the driver does not use the mount.
    if (!directory_.set_generation(copy_->message.generation))
        std::perror("lumeofs-fuse: cannot write the guards' lock file");
}

void StandbyGuards::ask_for_successor() {
    is_leaving_ = true;
    for (const GuardLink& link : links_) link.send(GuardLink::Kind::stopping);
}

ClientProcess StandbyGuards::take_offer() {
    return ClientProcess::adopt(*std::exchange(offer_, std::nullopt));
}

void StandbyGuards::confirm_offer() {
    std::exchange(offering_, nullptr)
        ->send(GuardLink::Kind::replaced, "", {{kLockSlot, lock_.get()}});
}

void StandbyGuards::reject_offer(const std::string& why) {
    std::exchange(offering_, nullptr)->send(GuardLink::Kind::failed, why);
}

}  // namespace lumeofs::fusefs
