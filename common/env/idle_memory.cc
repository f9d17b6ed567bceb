// SPDX-License-Identifier: Apache-2.0
#include "common/env/idle_memory.h"

#include <dlfcn.h>

#include "common/base/buffer_pool.h"

namespace lumeofs {
namespace {

constexpr Nanos kReleaseEvery = 5 * kSecond;
// The allocator is locked during a release, and a busy process must fault the pages in again.
constexpr size_t kHeapBytesPerRelease = size_t{16} << 20;

}  // namespace

void release_idle_memory_periodically(Loop& loop) {
    // Null without tcmalloc.
    static const auto release_heap =
        reinterpret_cast<void (*)(size_t)>(dlsym(RTLD_DEFAULT, "MallocExtension_ReleaseToSystem"));
    loop.after(kReleaseEvery, [&loop] {
        BufferPool::shared().trim();
        if (release_heap != nullptr) release_heap(kHeapBytesPerRelease);
        release_idle_memory_periodically(loop);
    });
}

}  // namespace lumeofs
