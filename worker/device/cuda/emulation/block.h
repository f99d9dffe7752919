// One thread block of a launch: its threads and their synchronisation. Only one block runs at a
// time.
#pragma once
#include <cstdint>
#include <vector_types.h>

namespace emulation {

struct Fiber;
struct Warp;

struct Thread {
  uint3 index;
  unsigned linear, lane;
  Warp *warp;
  Fiber *fiber; // null until the thread starts
  bool done;
  const char *waits; // name of the function in which the thread waits, or null
};

extern Thread *self; // the running thread; null between threads
extern uint3 block_index;
extern dim3 block_size, grid_size;

void *dynamic_shared();

// meet_block is the block's barrier: it returns when all threads that have not returned have called
// it.
void meet_block();
// count_block is a barrier that returns the number of threads that passed true.
int count_block(bool yes);

// meet_warp waits for all lanes of mask that have not returned. The last lane to arrive calls
// combine with the pointers that the lanes brought, which are null for other lanes and may refer to
// the lanes' stacks.
using Combine = void (*)(void *brought[32], uint32_t mask);
void meet_warp(uint32_t mask, Combine combine, void *bring, const char *name);

// fail reports an error and ends the kernel.
[[noreturn]] void fail(const char *format, ...) __attribute__((format(printf, 1, 2)));

// A kernel with its arguments.
struct Body {
  void (*call)(void *arguments);
  void *arguments;
};
// run_block runs block block_index. It returns false after a failure, which has been reported.
bool run_block(Body body);
// begin_launch prepares a launch. shared is the size of the dynamic shared memory.
void begin_launch(const char *kernel, dim3 grid, dim3 block, unsigned shared);
} // namespace emulation
