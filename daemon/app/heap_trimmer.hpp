// Returns the free pages of glibc's heap to the kernel every few seconds, and at no other time (decisions/0112).
#pragma once

#include <thread>

namespace ringside::app {

// Trims until the result is destroyed. Call with a limit of two arenas, and before any other thread starts: the
// first thread gets the second arena, whose end only its own threads can trim.
[[nodiscard]] std::jthread start_heap_trimmer();

}  // namespace ringside::app
