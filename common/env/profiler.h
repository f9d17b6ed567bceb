// SPDX-License-Identifier: Apache-2.0
// Profiles of this process in the format of pprof, by gperftools. The library is loaded when
// somebody asks: a daemon runs without it, and pays nothing until then.
// single-thread: the loop.
#pragma once

#include <string>

#include "common/base/result.h"

namespace lumeofs {

// busy: one runs. nosys: the library is not installed.
Status begin_cpu_profile();
std::string end_cpu_profile();  // requires: one was begun
// For the start of main(). tcmalloc sets this thread up before it reads its environment, and would
// not sample the thread's first 16 MiB.
void begin_heap_sampling();
// Samples of the memory in use. nosys: the process does not run on tcmalloc, or sampling is off.
Result<std::string> heap_profile();

}  // namespace lumeofs
