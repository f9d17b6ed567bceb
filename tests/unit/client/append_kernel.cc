// SPDX-License-Identifier: Apache-2.0
#include "tests/unit/client/append_kernel.h"

#include <algorithm>

#include "client/mount.h"

namespace lumeofs::client_test {

AppendKernel::AppendKernel(Cluster& cluster, uint64_t seed, uint64_t page_bytes)
    : client_(cluster, seed, options()), random_(seed), page_bytes_(page_bytes) {
    client_.start();
    const ForgetPages sweep = [this](InodeId, const auto& ranges, const Task& done) {
        soon([=, this] {
            ++attr_version_;
            invalidate(0, ranges, [=, this] { soon(done); });
        });
    };
    client_.vfs->set_kernel(sweep, [=, this](InodeId ino, const auto& ranges, const Task& done) {
        in_turn([=](const Task& end) { sweep(ino, ranges, end); }, done);
    });
    client_.vfs->parts().pages.set_kernel_sizes(
        page_bytes, [this](InodeId, uint64_t size) { raise(size, [] {}); });
}

ClientOptions AppendKernel::options() {
    ClientOptions ours;
    ours.inspect_thread = [this](int32_t, const auto& done) { done(thread_); };
    return ours;
}

void AppendKernel::soon(Task task) {
    const uint64_t most = random_.chance(1, 4) ? 3 * kMillisecond : kMillisecond / 5;
    client_.loop.after(static_cast<Nanos>(random_.below(most)), std::move(task));
}

void AppendKernel::open(InodeId ino, uint32_t flags) {
    const Opened opened = *client_.open(ino, flags);
    ino_ = ino;
    handle_ = opened.handle;
    size_ = opened.attr.size;
    if (opened.written_past) client_.vfs->reads_through_pages(handle_);
}

void AppendKernel::unlock(uint64_t page) {
    pages_[page].locked = false;
    for (Task& waiter : std::exchange(pages_[page].waiters, {})) soon(std::move(waiter));
}

void AppendKernel::append(const Bytes& data, const Task& done) {
    // The moment between taking the size and the first request is not modelled (docs/POSIX.md).
    Page& first = pages_[size_ - size_ % page_bytes_];
    if (first.locked) return first.waiters.push_back([=, this] { append(data, done); });
    thread_.may_be_writing = true;
    send_part(data, size_, done);
}

void AppendKernel::send_part(const Bytes& rest, uint64_t position, const Task& done) {
    if (rest.empty()) {
        ++attr_version_;
        size_ = std::max(size_, position);
        thread_ = {thread_.writes_finished.value_or(0) + 1, false, 0};
        return done();
    }
    uint64_t count = 0;
    std::optional<uint64_t> locked;
    while (count < rest.size() && !locked) {
        const uint64_t within = (position + count) % page_bytes_, start = position + count - within;
        const uint64_t step = std::min(page_bytes_ - within, rest.size() - count);
        Page& page = pages_[start];
        if (page.locked)
            return page.waiters.push_back([=, this] { send_part(rest, position, done); });
        page.bytes.resize(page_bytes_);
        std::copy_n(rest.data() + count, step, page.bytes.data() + within);
        page.valid |= step == page_bytes_;
        page.locked = !page.valid;
        if (page.locked) locked = start;
        count += step;
    }
    const auto written = [=, this](const Result<uint64_t>& result) {
        LFS_ASSERT(result.is_ok());
        soon([=, this] {
            if (locked) unlock(*locked);
            send_part({rest.data() + count, rest.data() + rest.size()}, position + count, done);
        });
    };
    const Buffer part = Buffer::copy_of(View(rest).first(count));
    client_.vfs->write(
        {.pid = 1}, handle_, position, part, written, Append::yes, Sync::none, Way::through_pages);
}

void AppendKernel::read(const Read& done) {
    const auto take = [=, this, version = attr_version_](uint64_t size) {
        const Task go = [=, this] { sendfile(done); };
        if (version != attr_version_ || thread_.may_be_writing == true) return go();
        ++attr_version_;
        std::exchange(size_, size) == size ? go() : invalidate(0, {{0, kFileSizeLimit}}, go);
    };
    client_.vfs->getattr({}, ino_, handle_, [=, this](const Result<Attr>& attr) {
        const uint64_t raised = client_.vfs->size_to_raise(*attr);
        const Task reply = [=] { take(attr->size); };
        raise(raised, [=, this] {
            client_.vfs->parts().appends.before_attributes(ino_, raised > 0, reply);
        });
    });
}

void AppendKernel::sendfile(const Read& done) { read_on({}, size_, done); }

void AppendKernel::read_on(Bytes so_far, uint64_t end, const Read& done) {
    while (so_far.size() < end && pages_[so_far.size()].valid) {
        const uint8_t* bytes = pages_[so_far.size()].bytes.data();
        so_far.insert(so_far.end(), bytes, bytes + std::min(page_bytes_, end - so_far.size()));
    }
    const uint64_t start = so_far.size();
    if (start == end) return done(so_far);
    pages_[start].waiters.emplace_back([=, this] { read_on(so_far, end, done); });
    if (std::exchange(pages_[start].locked, true)) return;
    client_.vfs->read_pages(
        {.pid = 2}, handle_, {start, page_bytes_}, [=, this](Result<ReadData> data) {
            Page& page = pages_[start];
            page.bytes.clear();
            for (const Buffer& part : data->parts)
                page.bytes.insert(page.bytes.end(), part.data(), part.data() + part.size());
            page.bytes.resize(page_bytes_);
            page.valid = true;
            unlock(start);
        });
}

void AppendKernel::invalidate(uint64_t page,
                              const std::vector<DataRange>& ranges,
                              const Task& done) {
    for (auto at = pages_.lower_bound(page); at != pages_.end(); ++at) {
        const uint64_t start = at->first;
        const auto covers = [&](DataRange one) {
            return one.offset < start + page_bytes_ && start < one.end();
        };
        if (std::ranges::none_of(ranges, covers)) continue;
        if (at->second.locked)
            return at->second.waiters.push_back([=, this] { invalidate(start, ranges, done); });
        at->second.valid = false;
    }
    done();
}

void AppendKernel::raise(uint64_t size, const Task& done) {
    const auto store = [=, this](const Task& end) {
        if (size == 0) return end();
        if (size > size_) ++attr_version_;
        size_ = std::max(size_, size);
        Page& last = pages_[(size - 1) / page_bytes_ * page_bytes_];
        last.locked ? last.waiters.push_back(end) : soon(end);
    };
    in_turn(store, done);
}

void AppendKernel::in_turn(const Order& order, const Task& done) {
    const Task end = [=, this] {
        turns_.pop_front();
        if (!turns_.empty()) soon(turns_.front());
        done();
    };
    turns_.emplace_back([=] { order(end); });
    if (turns_.size() == 1) soon(turns_.front());
}

}  // namespace lumeofs::client_test
