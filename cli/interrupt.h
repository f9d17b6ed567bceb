// SPDX-License-Identifier: Apache-2.0
// Defers a SIGINT, so that a command can undo its work. A second one ends the program.
// thread-safe.
#pragma once

namespace lumeofs::cli {

void catch_interrupt();
bool is_interrupted();
bool take_interrupt();     // the caller deals with it
void release_interrupt();  // one that nobody has taken ends the program

}  // namespace lumeofs::cli
