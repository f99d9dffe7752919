#include "async.h"

#include <cstring>
#include <deque>
#include <vector>

#include "block.h"
#include "shared.h"
#include "watch.h"

namespace emulation {
struct Copy {
  void *to;
  const void *from; // null: zeros
  unsigned bytes, group;
};
struct Copies {
  std::deque<Copy> started;
  unsigned committed = 0; // groups
};
static std::vector<Copies> by_thread;

static Copies &own_copies() {
  if (by_thread.empty()) by_thread.resize(block_size.x * block_size.y * block_size.z);
  return by_thread[self->linear];
}

void end_copies() {
  if (!by_thread.empty() && !own_copies().started.empty())
    fail("returns without a wait for its cp.async");
}

void forget_copies() { by_thread.clear(); }

void start_copy(void *to, const void *from, unsigned bytes, bool wanted) {
  if (reinterpret_cast<uintptr_t>(to) % bytes || reinterpret_cast<uintptr_t>(from) % bytes)
    fail("misaligned cp.async of %u bytes from %p to %p", bytes, from, to);
  if (!in_shared(to, bytes)) fail("cp.async to %p, outside of dynamic shared memory", to);
  watch_access(from, bytes, false);
  watch_access(to, bytes, true);
  std::memset(to, 0xff, bytes);
  own_copies().started.push_back({to, wanted ? from : nullptr, bytes, own_copies().committed});
}

void commit_group() { own_copies().committed++; }

void await_groups(unsigned pending) {
  auto &[started, committed] = own_copies();
  for (; !started.empty() && started.front().group + pending < committed; started.pop_front()) {
    const Copy &copy = started.front();
    watch_access(copy.to, copy.bytes, true);
    if (copy.from) std::memcpy(copy.to, copy.from, copy.bytes);
    else std::memset(copy.to, 0, copy.bytes);
  }
}
} // namespace emulation
