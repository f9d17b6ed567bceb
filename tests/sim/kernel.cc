// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/kernel.h"

#include "client/mount.h"

namespace lumeofs::sim {
namespace {

constexpr client::DataRange kAllPages{0, kFileSizeLimit};

Buffer page_of(uint64_t value) {
    Bytes bytes(kBlockSize);
    std::memcpy(bytes.data(), &value, sizeof value);
    return Buffer::copy_of(View(bytes));
}

uint64_t value_of(client::ReadData data) {
    data.join();
    return data.size < sizeof(uint64_t) ? 0 : get_le<uint64_t>(data.parts[0].data());
}

}  // namespace

Kernel::Kernel(Process& client, Prng random)
    : loop_(*client.loop), vfs_(*client.vfs), random_(random) {
    const auto forget = [this](InodeId ino, const auto& ranges, const Task& done) {
        const Nanos late = random_.chance(1, 5) ? 100 * kMillisecond : 0;  // its thread
        loop_.after(late, [=, this] {
            write_back({ino, 0}, ranges, true, [=, this] { loop_.after(late, done); });
        });
    };
    vfs_.set_kernel(forget, forget);
    if (random_.chance(1, 4)) return;  // a client without privileges
    client::KernelFiles files;
    files.act = [this](InodeId ino, client::PageAction action, const auto& done) {
        const Task acted = [=, this] { soon([done] { done(true); }); };
        if (action == client::PageAction::evict) return acted();  // all pages here are mapped
        soon([=, this] { write_back({ino, 0}, {kAllPages}, false, acted); });
    };
    vfs_.parts().pages.set_kernel_files(std::move(files));
}

void Kernel::soon(Task task) {
    const Nanos most = random_.chance(1, 10) ? 20 * kMillisecond : 200 * kMicrosecond;
    loop_.after(static_cast<Nanos>(random_.below(static_cast<uint64_t>(most))), std::move(task));
}

void Kernel::open(const client::Caller& caller,
                  InodeId ino,
                  bool writes,
                  const client::Done<File>& done) {
    vfs_.open(caller, ino, writes ? 2 : 0, [=, this](const Result<client::Opened>& opened) {
        if (!opened) return done(opened.status());
        const Task answer = [=] { done(File{ino, opened->handle, writes}); };
        soon([=, this] {
            opened->keep_cache ? answer() : write_back({ino, 0}, {kAllPages}, true, answer);
        });
    });
}

void Kernel::close(const File& file, uint64_t process, const Task& done) {
    const auto flushed = [=, this](const Status&) {
        soon([=, this] { vfs_.release(file.handle, [](const Status&) {}); });
        soon(done);
    };
    write_back({file.ino, 0}, {kAllPages}, false, [=, this] {
        vfs_.close_descriptor({}, file.handle, process, flushed);
    });
}

void Kernel::touch(const File& file, uint64_t offset, const std::function<void(Page*)>& use) {
    const Place place{file.ino, offset};
    const Task again = [=, this] { touch(file, offset, use); };
    Page& page = pages_[place];
    if (page.locked) return page.waiters.push_back(again);
    if (page.filled) return use(&page);
    page.locked = true;
    const auto answered = [=, this](const Result<client::ReadData>& data) {
        if (data) pages_[place].value = value_of(*data);
        pages_[place].filled = true;
        unlock(place, data.is_ok());
        soon(data ? again : [use] { use(nullptr); });
    };
    soon([=, this] { vfs_.read_pages({}, file.handle, {offset, kBlockSize}, answered); });
}

void Kernel::unlock(Place place, bool stays) {
    Page& page = pages_.at(place);
    page.locked = false;
    for (Task& waiter : std::exchange(page.waiters, {})) soon(std::move(waiter));
    if (!stays) pages_.erase(place);
}

void Kernel::write_back(Place from,
                        const std::vector<client::DataRange>& ranges,
                        bool drop,
                        const Task& done) {
    const auto found = pages_.lower_bound(from);
    if (found == pages_.end() || found->first.first != from.first) return done();
    const Place place = found->first;
    Page& page = found->second;
    const Task next = [=, this] {
        write_back({place.first, place.second + 1}, ranges, drop, done);
    };
    const auto has_it = [&](const client::DataRange& one) {
        return one.offset <= place.second && place.second < one.end();
    };
    if (std::ranges::none_of(ranges, has_it) || (!drop && !page.filled)) return next();
    if (page.locked)
        return page.waiters.push_back([=, this] { write_back(place, ranges, drop, done); });
    page.locked = true;
    const auto written = [=, this](const Result<uint64_t>&) {
        unlock(place, !drop);
        soon(next);
    };
    if (page.dirty == 0) return written(uint64_t{0});
    soon([=, this, handle = std::exchange(page.dirty, 0), data = page_of(page.value)] {
        vfs_.write({},
                   handle,
                   place.second,
                   data,
                   written,
                   client::Append::no,
                   client::Sync::none,
                   client::Way::of_page);
    });
}

void Kernel::read(const File& file, uint64_t offset, const client::Done<uint64_t>& done) {
    write_back({file.ino, offset}, {{offset, 1}}, false, [=, this] {
        vfs_.read({}, file.handle, offset, sizeof(uint64_t), [done](const auto& data) {
            data ? done(value_of(*data)) : done(data.status());
        });
    });
}

void Kernel::write(const client::Caller& caller,
                   const File& file,
                   uint64_t offset,
                   uint64_t value,
                   const client::StatusDone& done) {
    const auto drop_page = [=, this](const Task& then) {
        write_back({file.ino, offset}, {{offset, 1}}, true, then);
    };
    drop_page([=, this] {
        vfs_.write(caller, file.handle, offset, page_of(value), [=](const auto& written) {
            drop_page([=] { done(written.status()); });
        });
    });
}

void Kernel::fsync(const File& file, const client::StatusDone& done) {
    write_back(
        {file.ino, 0}, {kAllPages}, false, [=, this] { vfs_.fsync({}, file.handle, false, done); });
}

}  // namespace lumeofs::sim
