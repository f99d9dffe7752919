// Device memory as one launch sees it. Each access must be aligned and lie within an allocation.
#pragma once
#include <unordered_set>

#include "ptx.h"

namespace emulation::ptx {
class GlobalMemory {
public:
  enum Access { reading, writing };

  explicit GlobalMemory(bool counting) : counting(counting) {}

  void *locate(uint64_t address, unsigned size, Access access) {
    if (address % size || !recent.contains(address, size)) find_allocation(address, size, access);
    if (counting) count_sector(address, access);
    return reinterpret_cast<void *>(address);
  }

  uint64_t bytes_touched(Access access) const { return sectors[access].size() * sector_bytes; }

private:
  static constexpr unsigned sector_bytes = 32;

  struct Range {
    uint64_t begin = 0, end = 0;
    bool contains(uint64_t address, unsigned size) const {
      return address >= begin && address < end && size <= end - address;
    }
  };
  void find_allocation(uint64_t address, unsigned size, Access access);
  void count_sector(uint64_t address, Access access);

  bool counting;
  Range recent;
  std::vector<Range> used; // a launch uses few allocations, and none is freed while it runs
  std::unordered_set<uint64_t> sectors[2];
};
} // namespace emulation::ptx
