// With kernels=skipped, all vectors on the device stay 0: kernels and uploads have no effect. Only
// the few results that a worker checks get values. Kernels are known by name alone, so earlier
// versions of the program run too.
#pragma once
#include <cstddef>
#include <string>

namespace emulation {
// Larger fills are skipped too, and so are copies to memory that the program has pinned, which
// holds sums of zeros. A GPU's host pays for neither.
constexpr size_t largest_unskipped = 64 << 10;

void skip_kernel(const std::string &name, void **parameters, size_t memory_in_use);
} // namespace emulation
