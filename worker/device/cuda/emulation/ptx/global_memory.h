// Device memory as one launch sees it. Each access must be aligned and lie within an allocation.
#pragma once
#include <unordered_map>

#include "ptx.h"

namespace emulation::ptx {
class GlobalMemory {
public:
  enum Access { reading, writing };

  explicit GlobalMemory(bool counting) : counting(counting) {}

  void *locate(uint64_t address, unsigned size, Access access) {
    if (address % size || !recent.contains(address, size)) find_allocation(address, size, access);
    if (counting) count_sector(address, access);
    return reinterpret_cast<void *>(address & ~concealing_bit);
  }

  uint64_t bytes_touched(Access access) const { return sectors[access].count * sector_bytes; }

private:
  static constexpr unsigned sector_bytes = 32;
  // The strict device sets this bit in its addresses, so that the host cannot read them.
  static constexpr uint64_t concealing_bit = uint64_t{1} << 62;

  struct Range {
    uint64_t begin = 0, end = 0;
    bool contains(uint64_t address, unsigned size) const {
      return address >= begin && address < end && size <= end - address;
    }
  };
  struct Sectors {
    std::unordered_map<uint64_t, uint64_t> masks; // one bit for each of 64 neighbouring sectors
    uint64_t count = 0;
    uint64_t last = 0; // neighbouring lanes mostly share a sector
  };
  void find_allocation(uint64_t address, unsigned size, Access access);
  void count_sector(uint64_t address, Access access);

  bool counting;
  Range recent;
  std::vector<Range> used; // a launch uses few allocations, and none is freed while it runs
  Sectors sectors[2];
};
} // namespace emulation::ptx
