// Observes what kernels do with memory. In a watched library of kernels (build.sh), the compiler
// reports each load and store. Other kernels report only those of ../kernels/tensor.cuh.
#pragma once
#include <cstddef>
#include <cstdint>

namespace emulation {
// Counts are those of one launch.
struct Counts {
  uint64_t read, written;  // bytes of the sectors of device memory that it has touched
  uint64_t mma;            // instructions of warps
  uint64_t bank_conflicts; // rows of ldmatrix that had to wait for another row
};
extern Counts counts; // of the running launch

// watch_barrier orders all earlier accesses of a block before all later ones.
void watch_barrier();
// watch_access ends the kernel if another warp has used these bytes of dynamic shared memory since
// the last barrier, unless both only read them.
void watch_access(const void *address, size_t bytes, bool write);
// report_counts prints the counts if the settings ask for them, and resets them.
void report_counts(const char *kernel);
} // namespace emulation
