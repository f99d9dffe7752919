// Loads, stores, atomic additions and asynchronous copies.
#include <cstring>

#include "instructions.h"

namespace emulation::ptx {
namespace {
enum class Space { global, shared };

// A load extends its value, by the signedness of T, to the width of the register.
template <Space S, class T, int N> void load(Warp &w, const Instruction &i, Lanes active) {
  Register base = w.operand(i, N);
  const T *sources[warp_size];
  for_each_lane(active, [&](int lane) {
    const void *source;
    if constexpr (S == Space::shared)
      source = w.block->shared.read<N * sizeof(T)>(base.low[lane] + i.offsets[0], w.index, lane);
    else
      source = w.block->global.locate(base.get<uint64_t>(lane) + i.offsets[0], N * sizeof(T),
                                      GlobalMemory::reading);
    sources[lane] = static_cast<const T *>(source);
  });
  for (int n = 0; n < N; n++) {
    Register result = w.operand(i, n);
    if (i.wide_result)
      for_each_lane(active, [&](int lane) { result.set<uint64_t>(lane, sources[lane][n]); });
    else for_each_lane(active, [&](int lane) { result.set<uint32_t>(lane, sources[lane][n]); });
  }
}

template <Space S, class T, int N> void store(Warp &w, const Instruction &i, Lanes active) {
  Register base = w.operand(i, 0);
  for_each_lane(active, [&](int lane) {
    void *target;
    if constexpr (S == Space::shared)
      target = w.block->shared.write<N * sizeof(T)>(base.low[lane] + i.offsets[0], w.index, lane);
    else
      target = w.block->global.locate(base.get<uint64_t>(lane) + i.offsets[0], N * sizeof(T),
                                      GlobalMemory::writing);
    for (int n = 0; n < N; n++) static_cast<T *>(target)[n] = w.operand(i, 1 + n).get<T>(lane);
  });
}

template <class T> void load_parameter(Warp &w, const Instruction &i, Lanes active) {
  if (i.offsets[0])
    throw Error("offset " + std::to_string(i.offsets[0]) + " in a parameter: want 0");
  auto extend = [](T value) -> uint64_t { return value; };
  Lanewise<decltype(extend)>::execute(w, i, active);
}

template <Space S, class T>
void add_accesses(InstructionSet &set, const std::string &space, const std::string &type) {
  using Stored = std::make_unsigned_t<T>;
  set.add("ld" + space + type, "r,[v]", load<S, T, 1>);
  set.add("st" + space + type, "[v],v", store<S, Stored, 1>);
  set.add("ld" + space + ".v2" + type, "{r,r},[v]", load<S, T, 2>);
  set.add("st" + space + ".v2" + type, "[v],{v,v}", store<S, Stored, 2>);
  if constexpr (sizeof(T) < 8) {
    set.add("ld" + space + ".v4" + type, "{r,r,r,r},[v]", load<S, T, 4>);
    set.add("st" + space + ".v4" + type, "[v],{v,v,v,v}", store<S, Stored, 4>);
  }
}

template <class T> void add_types(InstructionSet &set, std::initializer_list<std::string> types) {
  for (const auto &type : types) {
    set.add("ld.param" + type, "r,[v]", load_parameter<T>);
    add_accesses<Space::global, T>(set, ".global", type);
    // SharedMemory tracks pairs of bytes.
    if constexpr (sizeof(T) > 1) add_accesses<Space::shared, T>(set, ".shared", type);
  }
}

// There is no atomic addition of floats, whose result would depend on the order of the threads.
void add_atomically(Warp &w, const Instruction &i, Lanes active) {
  for_each_lane(active, [&](int lane) {
    uint64_t address = w.operand(i, 1).get<uint64_t>(lane) + i.offsets[0];
    w.block->global.locate(address, 8, GlobalMemory::reading);
    auto &sum = *static_cast<uint64_t *>(w.block->global.locate(address, 8, GlobalMemory::writing));
    w.operand(i, 0).set(lane, std::exchange(sum, sum + w.operand(i, 2).get<uint64_t>(lane)));
  });
}

// cp.async [target], [source], size, source_size. The source must be valid even if none of it is
// read, which is stricter than the ISA.
template <unsigned MinSize> void start_copies(Warp &w, const Instruction &i, Lanes active) {
  for_each_lane(active, [&](int lane) {
    uint32_t target = w.operand(i, 0).low[lane] + i.offsets[0];
    uint64_t address = w.operand(i, 1).get<uint64_t>(lane) + i.offsets[1];
    uint32_t size = w.operand(i, 2).low[lane], source_size = w.operand(i, 3).low[lane];
    if (!std::has_single_bit(size) || size < MinSize || size > 16 || source_size > size)
      throw Error("copies " + std::to_string(source_size) + " of " + std::to_string(size) +
                  " bytes: want at most all of 16, or with .ca of 4 or 8");
    const void *source = w.block->global.locate(address, size, GlobalMemory::reading);
    w.block->shared.begin_copy(target, size, w.index, lane);
    w.copies[lane].pending.push_back(
        {source, target, size, source_size, w.copies[lane].committed_groups});
  });
}

void commit_copies(Warp &w, const Instruction &, Lanes active) {
  for_each_lane(active, [&](int lane) { w.copies[lane].committed_groups++; });
}

// A copy completes as late as it may: in the first wait that covers its group.
void await_copies(Warp &w, const Instruction &i, Lanes active) {
  for_each_lane(active, [&](int lane) {
    auto &[pending, committed_groups] = w.copies[lane];
    uint32_t newest = w.operand(i, 0).low[lane]; // groups that may stay pending
    auto copy = pending.begin();
    for (; copy != pending.end() && copy->group + newest < committed_groups; ++copy) {
      void *target = w.block->shared.end_copy(copy->target, copy->size, w.index, lane);
      std::memset(target, 0, copy->size);
      std::memcpy(target, copy->source, copy->source_size);
    }
    pending.erase(pending.begin(), copy);
  });
}
} // namespace

void add_memory_instructions(InstructionSet &set) {
  add_types<int8_t>(set, {".s8"});
  add_types<int16_t>(set, {".s16"});
  add_types<int32_t>(set, {".s32"});
  add_types<uint8_t>(set, {".b8", ".u8"});
  add_types<uint16_t>(set, {".b16", ".u16"});
  add_types<uint32_t>(set, {".b32", ".u32", ".f32"});
  add_types<uint64_t>(set, {".b64", ".u64", ".s64", ".f64"});
  set.add("atom.global.add.u64", "r,[v],v", add_atomically);
  set.add("cp.async.ca.shared.global", "[v],[v],v,v", start_copies<4>);
  set.add("cp.async.cg.shared.global", "[v],[v],v,v", start_copies<16>);
  set.add("cp.async.commit_group", "", commit_copies);
  set.add("cp.async.wait_group", "v", await_copies);
}
} // namespace emulation::ptx
