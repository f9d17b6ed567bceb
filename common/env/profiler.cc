// SPDX-License-Identifier: Apache-2.0
#include "common/env/profiler.h"

#include <dlfcn.h>
#include <gperftools/malloc_extension.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cstdlib>
#include <utility>

namespace lumeofs {
namespace {

int g_profile = -1;  // the file in memory that the running profile goes to

void* of_profiler(const char* name) {
    void* library = dlopen("libprofiler.so.0", RTLD_NOW);
    return library == nullptr ? nullptr : dlsym(library, name);
}

// Null unless tcmalloc runs with sampling, which it does for a value that starts with a number.
MallocExtension* sampling_allocator() {
    const auto instance = reinterpret_cast<MallocExtension* (*)()>(
        dlsym(RTLD_DEFAULT, "_ZN15MallocExtension8instanceEv"));
    const char* period = std::getenv("TCMALLOC_SAMPLE_PARAMETER");
    const bool is_on = period != nullptr && std::strtoll(period, nullptr, 10) > 0;
    return instance != nullptr && is_on ? instance() : nullptr;
}

}  // namespace

Status begin_cpu_profile() {
    if (g_profile >= 0)
        return Status(Errc::busy, "a profile is already being taken: try again later");
    const auto start = reinterpret_cast<int (*)(const char*)>(of_profiler("ProfilerStart"));
    if (start == nullptr) {
        return Status(Errc::nosys, "profiles need a library: apt install libgoogle-perftools4");
    }
    g_profile = memfd_create("profile", MFD_CLOEXEC);
    if (start(("/proc/self/fd/" + std::to_string(g_profile)).c_str()) != 0) return ok_status();
    close(std::exchange(g_profile, -1));
    return Status(Errc::io, "cannot start the profiler");
}

std::string end_cpu_profile() {
    reinterpret_cast<void (*)()>(of_profiler("ProfilerStop"))();
    std::string profile;
    char piece[4096];
    for (ssize_t count = 0; (count = read(g_profile, piece, sizeof piece)) > 0;) {
        profile.append(piece, static_cast<size_t>(count));
    }
    close(std::exchange(g_profile, -1));
    return profile;
}

// A sanitizer would ask the linker for the type of a class that only tcmalloc has.
__attribute__((no_sanitize("vptr"))) void begin_heap_sampling() {
    if (MallocExtension* allocator = sampling_allocator()) allocator->MarkThreadIdle();
}

__attribute__((no_sanitize("vptr"))) Result<std::string> heap_profile() {
    MallocExtension* allocator = sampling_allocator();
    if (allocator == nullptr) {
        return Status(
            Errc::nosys,
            "heap sampling is off: start this daemon with TCMALLOC_SAMPLE_PARAMETER=524288");
    }
    std::string profile;
    allocator->GetHeapSample(&profile);
    return profile;
}

}  // namespace lumeofs
