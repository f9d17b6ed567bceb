// SPDX-License-Identifier: Apache-2.0
#include "client/coherence/atimes.h"

#include <sys/stat.h>

#include "common/wire/bounds.h"

namespace lumeofs::client {

bool Atimes::is_due(Attr attr) const {
    const Atime rule = options_.atime(S_ISDIR(attr.mode));
    if (rule == Atime::never || (attr.flags & InodeFlags::kNoAtime) != 0) return false;
    lay_over(&attr);
    return rule != Atime::relative ||
           attr.atime <= std::max({attr.mtime,
                                   FileTime::of(attr.ctime_ns),
                                   FileTime::of(meta_.cluster_now() - kDay)});
}

void Atimes::read(const Attr& attr) {
    if (!is_due(attr)) return;
    touched_[attr.ino] = {attr.atime,
                          FileTime::of(std::max(meta_.cluster_now(), attr.ctime_ns + 1))};
    if (touched_.size() >= kMaxTouchedPerRequest) tell();
    if (!timer_.running()) timer_.start(kDirtyAgeMax, [this] { tell(); });
}

void Atimes::lay_over(Attr* attr) const {
    const auto found = attr ? touched_.find(attr->ino) : touched_.end();
    if (found != touched_.end() && found->second.counts(attr->atime, attr->ctime_ns))
        attr->atime = found->second.atime;
}

void Atimes::tell() {
    if (touched_.empty() || std::exchange(telling_, true)) return;
    wire::TouchT op;
    for (const auto& [ino, one] : touched_) {
        if (op.inodes.size() == kMaxTouchedPerRequest) break;
        op.inodes.emplace_back(ino.value, one.seen.bits(), one.atime.bits());
    }
    names_.change({}, op, [this, op](const MetaAnswer&) { told(op); });
}

void Atimes::told(const wire::TouchT& op) {
    telling_ = false;
    for (const wire::Touched& one : op.inodes) {
        const InodeId ino{one.ino()};
        lay_over(names_.kept_attr(ino));
        if (const InodePtr inode = inodes_.find(ino))
            lay_over(inode->held ? &inode->held->attr : &inode->last_attr);
        const auto found = touched_.find(ino);
        if (found != touched_.end() && found->second.atime.bits() == one.atime())
            touched_.erase(found);
    }
    if (!touched_.empty()) timer_.start(kBeat, [this] { tell(); });
}

}  // namespace lumeofs::client
