// SPDX-License-Identifier: Apache-2.0
// The library as a guest in a program's process: its connections by number, the two ways in which a
// result comes, errors as errno values and words, and the log.
// Thread-safe.
#pragma once

#include "sdk/connection.h"
#include "sdk/lumeofs.h"

namespace lumeofs::sdk {

// Begins something. The reply is told once, unless this returns an error.
using Request = std::function<Status(Reply)>;

// The strings are read when the request begins.
Request connecting(const char* source, const char* key_file, const char* options);
Request disconnecting(lumeofs_fs fs);
Request on(lumeofs_fs fs, Result<Work> work);

// These return what a function of lumeofs.h does.
int64_t wait_for(const Request& request);
int64_t call_back(const Request& request, lumeofs_done done, void* arg);
int64_t set_log(void (*log)(void* arg, const char* line), void* arg);
const char* last_error();

}  // namespace lumeofs::sdk
