#include "watch.h"

#include <unordered_set>

#include "block.h"
#include "configuration.h"
#include "fault.h"
#include "memory.h"
#include "shared.h"

namespace emulation {
constexpr size_t sector_bytes = 32, word_bytes = 4;

Counts counts;
static std::unordered_set<uintptr_t> sectors[2]; // that the launch has read and written

// The warps that have used a word of shared memory since a barrier, one bit each.
struct Users {
  uint64_t barrier;
  uint32_t readers, writers;
};
static Users users[most_shared / word_bytes];
static uint64_t barriers;

void watch_barrier() { barriers++; }

static void find_race(size_t word, bool write) {
  Users &u = users[word];
  if (u.barrier != barriers) u = {barriers, 0, 0};
  uint32_t warp = 1u << self->linear / 32, rivals = write ? u.readers | u.writers : u.writers;
  if (rivals & ~warp)
    fail("races with another warp for byte %zu of shared memory", word * word_bytes);
  (write ? u.writers : u.readers) |= warp;
}

void watch_access(const void *address, size_t bytes, bool write) {
  if (!self || !bytes) return;
  auto at = reinterpret_cast<uintptr_t>(address);
  if (in_shared(address, bytes)) {
    at -= reinterpret_cast<uintptr_t>(dynamic_shared());
    for (size_t word = at / word_bytes; word * word_bytes < at + bytes; word++)
      find_race(word, write);
  } else if (in_arena(at)) {
    check_access(address, bytes, write);
    if (!configuration().counts_kernels) return;
    for (uintptr_t s = at / sector_bytes; s * sector_bytes < at + bytes; s++)
      if (sectors[write].insert(s).second) (write ? counts.written : counts.read) += sector_bytes;
  }
}

void report_counts(const char *kernel) {
  if (configuration().counts_kernels)
    report("%s read %lu, wrote %lu, mma %lu, bank conflicts %lu", kernel, counts.read,
           counts.written, counts.mma, counts.bank_conflicts);
  counts = {};
  for (auto &touched : sectors) touched.clear();
}
} // namespace emulation
