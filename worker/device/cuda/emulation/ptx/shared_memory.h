// The shared memory of a block. It detects races, even between the lanes of one warp, whatever the
// order in which the threads happen to run.
#pragma once
#include <bit>

#include "ptx.h"

namespace emulation::ptx {
class SharedMemory {
public:
  // reset starts a block, whose memory is not yet written.
  void reset(size_t size);
  // Barriers order all earlier accesses before all later ones, within the block or one warp.
  void sync_block();
  void sync_warp(int warp);

  template <unsigned Size> const void *read(uint32_t address, int warp, int lane) {
    size_t first = first_cell(address, Size);
    Users me = user(warp, lane);
    if (Users others = merge<Size>(&writers[first]) & ~me) reject("reads", address, others);
    for (size_t n = 0; n < Size / cell_bytes; n++) readers[first + n] |= me;
    return &bytes[address];
  }

  template <unsigned Size> void *write(uint32_t address, int warp, int lane) {
    size_t first = first_cell(address, Size);
    Users me = user(warp, lane);
    if (Users others =
            (merge<Size>(&writers[first]) | merge<Size>(&readers[first])) & ~(me | unwritten))
      reject("writes", address, others);
    for (size_t n = 0; n < Size / cell_bytes; n++) writers[first + n] = me;
    return &bytes[address];
  }

  // No thread may touch the target of an asynchronous copy between these two calls.
  void begin_copy(uint32_t address, unsigned size, int warp, int lane);
  void *end_copy(uint32_t address, unsigned size, int warp, int lane);

private:
  // Users is the union of the threads that have accessed a cell since the last barrier. A thread
  // has a 7-bit code for its warp and one for its lane. Every code has exactly three bits set, so
  // none contains another, and any other thread in the union shows up as an extra bit.
  using Users = uint16_t;
  static constexpr Users lane_bits = 0x7F, warp_bits = lane_bits << 7;
  static constexpr Users unwritten = 1 << 14, copying = 1 << 15;
  static constexpr unsigned cell_bytes = 2;
  static constexpr auto codes = [] {
    std::array<Users, 32> list{};
    for (unsigned code = 0, n = 0; n < list.size(); code++)
      if (std::popcount(code) == 3) list[n++] = code;
    return list;
  }();

  static Users user(int warp, int lane) { return codes[warp] << 7 | codes[lane]; }

  template <unsigned Size> static Users merge(const Users *cells) {
    Users all = 0;
    for (size_t n = 0; n < Size / cell_bytes; n++) all |= cells[n];
    return all;
  }

  size_t first_cell(size_t address, unsigned size) const {
    if (address % size || address + size > bytes.size()) reject_address(address, size);
    return address / cell_bytes;
  }

  [[noreturn]] void reject_address(size_t address, unsigned size) const;
  [[noreturn]] static void reject(const char *verb, size_t address, Users others);

  std::vector<unsigned char> bytes;
  std::vector<Users> writers, readers; // by cell
};
} // namespace emulation::ptx
