#include "skipped.h"

#include <cstdint>
#include <map>

#include "timing.h"

namespace emulation {
// hash_of_zeros adds word_hash of ../kernels/update.cu over n zeros, from the index first on.
static uint64_t hash_of_zeros(uint64_t first, uint64_t n) {
  static std::map<uint64_t, uint64_t> before{{0, 0}}; // hashes of all zeros before an index
  auto up_to = [](uint64_t end) {
    auto [i, sum] = std::pair<uint64_t, uint64_t>(*std::prev(before.upper_bound(end)));
    while (i < end) {
      uint64_t x = ++i * 0x9E3779B97F4A7C15, k = (x & 0xFFFFFFFF) * (x >> 32);
      sum += (k & 0xFFFFFFFF) * (k >> 32 | 1);
    }
    return before[end] = sum;
  };
  return up_to(first + n) - up_to(first);
}

void skip_kernel(const std::string &name, void **parameters, size_t memory_in_use) {
  auto number = [&](int i) { return *static_cast<uint64_t *>(parameters[i]); };
  auto sums = [&](int i) { return *static_cast<uint64_t **>(parameters[i]); };
  if (name == "hash") {
    *sums(0) += hash_of_zeros(number(3), number(2));
  } else if (name == "adamw") {
    uint64_t n = number(4), first = number(14), size = number(15);
    for (uint64_t vector : {0, 1, 2})
      sums(13)[vector > 0] += hash_of_zeros(first + vector * size, n);
    mark_update(memory_in_use);
  } else if (name == "loss_sum" || name == "squared_norm" || name == "add_pairs") {
    **static_cast<double **>(parameters[0]) = 1;
    if (name == "loss_sum") mark_shard();
  }
}
} // namespace emulation
