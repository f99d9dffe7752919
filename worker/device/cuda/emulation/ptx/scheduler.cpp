// Runs a launch: blocks one after another, each warp from barrier to barrier, and the divergent
// paths of a warp in the order of the code, so that they meet again as early as possible.
#include <algorithm>

#include "../configuration.h"
#include "warp.h"

namespace emulation::ptx {
namespace {
Error error_at(const Warp &w, const Instruction &i, const std::string &message) {
  return Error("warp " + std::to_string(w.index) + ", " + i.name + " in line " +
               std::to_string(i.line) + ": " + message);
}

void execute(Warp &w, const Instruction &i, Lanes active) try {
  if (active) i.execute(w, i, active);
} catch (const Error &error) {
  throw error_at(w, i, error.what());
}

Lanes active_lanes(Warp &w, const Instruction &i, Lanes lanes) {
  if (i.guard == no_slot) return lanes;
  Lanes set = w.at(i.guard).true_lanes();
  return lanes & (i.guard_negated ? ~set : set);
}

void add_path(Warp &w, int pc, Lanes lanes) {
  if (!lanes) return;
  auto at = std::ranges::find_if(w.paths, [&](Path p) { return p.pc >= pc; });
  if (at != w.paths.end() && at->pc == pc) at->lanes |= lanes;
  else w.paths.insert(at, {pc, lanes});
}

bool synchronises(const Instruction &i) {
  return i.flow == Flow::warp_sync || i.flow == Flow::block_sync;
}

// run_path runs a path until it branches, exits, must wait or reaches the next path.
void run_path(const Kernel &kernel, Warp &w, std::vector<Path>::iterator path) {
  auto [pc, lanes] = *path;
  auto next = w.paths.erase(path);
  int meeting = next == w.paths.end() ? -1 : next->pc;
  for (; pc != meeting && kernel.code[pc].flow == Flow::next; pc++)
    execute(w, kernel.code[pc], active_lanes(w, kernel.code[pc], lanes));
  const Instruction &i = kernel.code[pc];
  if (pc == meeting || synchronises(i)) return add_path(w, pc, lanes);

  Lanes taken = active_lanes(w, i, lanes);
  add_path(w, pc + 1, lanes & ~taken);
  if (i.flow == Flow::branch) return add_path(w, i.target, taken);
  for_each_lane(taken, [&](int lane) {
    if (!w.copies[lane].pending.empty())
      throw error_at(w, i, "exits without a wait for its cp.async");
  });
}

// run_warp returns the block barrier at which the warp waits, or null once all lanes have exited.
const Instruction *run_warp(const Kernel &kernel, Warp &w) {
  while (!w.paths.empty()) {
    auto ready =
        std::ranges::find_if(w.paths, [&](Path p) { return !synchronises(kernel.code[p.pc]); });
    if (ready != w.paths.end()) {
      run_path(kernel, w, ready);
      continue;
    }
    Path &path = w.paths.front();
    const Instruction &i = kernel.code[path.pc++];
    Lanes active = active_lanes(w, i, path.lanes);
    if (w.paths.size() > 1 || (active && active != path.lanes))
      throw error_at(w, i, "waits for lanes that have taken another path");
    if (active && i.flow == Flow::block_sync) return &i;
    execute(w, i, active);
  }
  return nullptr;
}

void run_block(const Kernel &kernel, Block &block) {
  for (;;) {
    const Instruction *barrier = nullptr;
    Warp *last = nullptr;
    for (Warp *w : block.warps) {
      const Instruction *reached = run_warp(kernel, *w);
      if (!reached) continue;
      if (barrier && reached != barrier)
        throw error_at(*w, *reached,
                       "another warp waits at the barrier in line " +
                           std::to_string(barrier->line));
      barrier = reached;
      last = w;
    }
    if (!barrier) return;
    execute(*last, *barrier, last->paths.front().lanes);
  }
}

using Extent = std::array<unsigned, 3>;

uint64_t volume(Extent e) { return uint64_t(e[0]) * e[1] * e[2]; }

Extent coordinates(uint64_t n, Extent e) {
  return {unsigned(n % e[0]), unsigned(n / e[0] % e[1]), unsigned(n / e[0] / e[1])};
}

// prepare_warp sets the registers that are the same in every block of a launch.
void prepare_warp(Warp &w, const Kernel &kernel, const Launch &launch) {
  w.low.resize(std::max<size_t>(w.low.size(), kernel.slots));
  w.high.resize(w.low.size());
  for (auto [slot, value] : kernel.constants) w.at(slot).fill(value);
  for (size_t n = 0; n < kernel.parameters.size(); n++)
    w.at(kernel.parameters[n].slot).fill(launch.arguments[n]);
  for (int axis = 0; axis < 3; axis++) {
    w.at(ntid + axis).fill(launch.block[axis]);
    w.at(nctaid + axis).fill(launch.grid[axis]);
  }
  for (int lane = 0; lane < warp_size; lane++) {
    Extent thread = coordinates(w.index * warp_size + lane, launch.block);
    for (int axis = 0; axis < 3; axis++) w.at(tid + axis).set(lane, thread[axis]);
    w.copies[lane].pending.clear(); // a fault may have left some
  }
}
} // namespace

Counts run_kernel(const Kernel &kernel, const Launch &launch) {
  static Warp *const warps = new Warp[32]; // reused, because their registers take megabytes
  Block block{GlobalMemory(configuration().counts_kernels)};
  int threads = volume(launch.block);
  for (int n = 0; n * warp_size < threads; n++) {
    warps[n].block = &block;
    warps[n].index = n;
    prepare_warp(warps[n], kernel, launch);
    block.warps.push_back(&warps[n]);
  }
  if (configuration().threads_reversed) std::ranges::reverse(block.warps);

  for (uint64_t n = 0, blocks = volume(launch.grid); n < blocks; n++) {
    Extent at = coordinates(configuration().blocks_reversed ? blocks - 1 - n : n, launch.grid);
    block.shared.reset(kernel.static_shared + launch.dynamic_shared);
    for (Warp *w : block.warps) {
      int missing_lanes = std::max(0, (w->index + 1) * warp_size - threads);
      w->paths = {{0, all_lanes >> missing_lanes}};
      for (int axis = 0; axis < 3; axis++) w->at(ctaid + axis).fill(at[axis]);
    }
    try {
      run_block(kernel, block);
    } catch (const Error &error) {
      throw Error("block (" + std::to_string(at[0]) + "," + std::to_string(at[1]) + "," +
                  std::to_string(at[2]) + "), " + error.what());
    }
  }
  block.counts.read = block.global.bytes_touched(GlobalMemory::reading);
  block.counts.written = block.global.bytes_touched(GlobalMemory::writing);
  return block.counts;
}
} // namespace emulation::ptx
