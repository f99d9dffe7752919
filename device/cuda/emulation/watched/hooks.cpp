// The functions that gcc calls under -fsanitize=thread,alignment. A watched library of kernels
// links these in place of the sanitizers, and hides them from Go's race detector.
#include "../block.h"
#include "../watch.h"

using emulation::watch_access;

#define HOOKS_OF_SIZE(n)                                                                           \
  void __tsan_read##n(void *address) { watch_access(address, n, false); }                          \
  void __tsan_write##n(void *address) { watch_access(address, n, true); }

extern "C" {
HOOKS_OF_SIZE(1)
HOOKS_OF_SIZE(2)
HOOKS_OF_SIZE(4)
HOOKS_OF_SIZE(8)
HOOKS_OF_SIZE(16)
void __tsan_read_range(void *address, size_t bytes) { watch_access(address, bytes, false); }
void __tsan_write_range(void *address, size_t bytes) { watch_access(address, bytes, true); }
void __tsan_init() {}
void __ubsan_handle_type_mismatch_v1(void *, void *address) {
  emulation::fail("misaligned access at %p", address);
}
}
