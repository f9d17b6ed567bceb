// SPDX-License-Identifier: Apache-2.0
#include "client/atimes.h"

#include <sys/stat.h>

#include "common/wire/bounds.h"

namespace lumeofs::client {

void Atimes::read(Attr attr) {
    const Atime rule = S_ISDIR(attr.mode) ? options_.directory_atime : options_.file_atime;
    if (rule == Atime::never || (attr.flags & InodeFlags::kNoAtime) != 0) return;
    const FileTime seen = attr.atime;
    lay_over(&attr);
    const int64_t now = std::max(meta_.cluster_now(), attr.ctime_ns + 1);
    const FileTime due =
        std::max({attr.mtime, FileTime::of(attr.ctime_ns), FileTime::of(now - kDay)});
    if (rule == Atime::relative && attr.atime > due) return;
    touched_[attr.ino] = {seen, FileTime::of(now)};
    if (touched_.size() >= kMaxTouchedPerRequest) tell();
    if (!timer_.running()) timer_.start(kDirtyAgeMax, [this] { tell(); });
}

void Atimes::lay_over(Attr* attr) const {
    const auto found = attr ? touched_.find(attr->ino) : touched_.end();
    if (found == touched_.end() || attr->atime < found->second.seen) return;
    attr->atime = std::max(attr->atime, found->second.atime);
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
            lay_over(inode->held ? &inode->held->attr : &inode->opens.attr);
        const auto found = touched_.find(ino);
        if (found != touched_.end() && found->second.atime.bits() == one.atime())
            touched_.erase(found);
    }
    if (!touched_.empty()) timer_.start(kBeat, [this] { tell(); });
}

}  // namespace lumeofs::client
