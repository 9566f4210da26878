// Tells AddressSanitizer about the stacks of fibers (sanitizer/common_interface_defs.h, sanitizer/lsan_interface.h).
// Its functions are weak symbols here, so they are null in other builds.
#pragma once

#include <cstddef>

extern "C" {
[[gnu::weak]] void __sanitizer_start_switch_fiber(void**, const void*, std::size_t);
[[gnu::weak]] void __sanitizer_finish_switch_fiber(void*, const void**, std::size_t*);
[[gnu::weak]] void __lsan_register_root_region(const void*, std::size_t);
[[gnu::weak]] int __lsan_do_recoverable_leak_check();
}

namespace ringside::simulator::sanitizer {

inline void leave_for(const void* stack, std::size_t bytes) {
  if (__sanitizer_start_switch_fiber) __sanitizer_start_switch_fiber(nullptr, stack, bytes);
}

inline void arrive_from(const void** stack, std::size_t* bytes) {
  if (__sanitizer_finish_switch_fiber) __sanitizer_finish_switch_fiber(nullptr, stack, bytes);
}

// What the stack of a killed thread points to is no leak.
inline void scan_for_pointers(const void* stack, std::size_t bytes) {
  if (__lsan_register_root_region) __lsan_register_root_region(stack, bytes);
}

// Prints the leaks, and returns whether there are any.
inline bool finds_leaks() {
  return __lsan_do_recoverable_leak_check && __lsan_do_recoverable_leak_check() != 0;
}

}  // namespace ringside::simulator::sanitizer
