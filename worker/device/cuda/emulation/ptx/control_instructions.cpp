// Branches, barriers, votes and shuffles. The scheduler gathers all threads that have not exited
// before it executes a synchronising instruction, and executes a block barrier once for all warps.
#include "instructions.h"

namespace emulation::ptx {
namespace {
void require_whole_warp(Register members, Lanes active) {
  for_each_lane(active, [&](int lane) {
    if (members.low[lane] != all_lanes)
      throw Error("member mask " + std::to_string(members.low[lane]) + ": want all 32 lanes");
  });
}

void trap(Warp &, const Instruction &, Lanes active) {
  if (active) throw Error("the kernel has trapped");
}

void sync_block(Warp &w, const Instruction &, Lanes) { w.block->shared.sync_block(); }

// bar.red result, barrier, predicate
template <bool Count> void reduce_block(Warp &last, const Instruction &i, Lanes) {
  unsigned votes = 0;
  for (Warp *w : last.block->warps)
    for (Path path : w->paths) votes += std::popcount(w->operand(i, 2).true_lanes() & path.lanes);
  for (Warp *w : last.block->warps) w->operand(i, 0).fill(Count ? votes : votes > 0);
  last.block->shared.sync_block();
}

void sync_warp(Warp &w, const Instruction &i, Lanes active) {
  require_whole_warp(w.operand(i, 0), active);
  w.block->shared.sync_warp(w.index);
}

void ballot(Warp &w, const Instruction &i, Lanes active) {
  require_whole_warp(w.operand(i, 2), active);
  w.operand(i, 0).fill(w.operand(i, 1).true_lanes() & active);
}

// shfl.sync result|in_range, value, selector, control, members. The control word holds the highest
// source lane in bits 0 to 4, and a mask that splits the warp into segments in bits 8 to 12.
template <bool Butterfly> void shuffle(Warp &w, const Instruction &i, Lanes active) {
  require_whole_warp(w.operand(i, 5), active);
  Row values = w.operand(i, 2).low;
  Row &results = w.operand(i, 0).low, &in_range = w.operand(i, 1).low;
  const Row &selectors = w.operand(i, 3).low, &controls = w.operand(i, 4).low;
  for_each_lane(active, [&](int lane) {
    int selector = selectors[lane] & 31, segment = controls[lane] >> 8 & 31;
    int first = lane & segment, last = first | (controls[lane] & 31 & ~segment);
    int source = Butterfly ? lane ^ selector : first | (selector & ~segment);
    in_range[lane] = source <= last;
    if (source > last) source = lane;
    if (!(active >> source & 1))
      throw Error("reads lane " + std::to_string(source) + ", which has exited");
    results[lane] = values[source];
  });
}
} // namespace

void add_control_instructions(InstructionSet &set) {
  set.add("bra", "", nullptr, Flow::branch);
  set.add("bra.uni", "", nullptr, Flow::branch);
  set.add("ret", "", nullptr, Flow::exit);
  set.add("trap", "", trap);
  set.add("bar.sync", "v", sync_block, Flow::block_sync);
  set.add("bar.red.or.pred", "r,v,v", reduce_block<false>, Flow::block_sync);
  set.add("bar.red.popc.u32", "r,v,v", reduce_block<true>, Flow::block_sync);
  set.add("bar.warp.sync", "v", sync_warp, Flow::warp_sync);
  set.add("vote.sync.ballot.b32", "r,v,v", ballot, Flow::warp_sync);
  set.add("shfl.sync.idx.b32", "r|r,v,v,v,v", shuffle<false>, Flow::warp_sync);
  set.add("shfl.sync.bfly.b32", "r|r,v,v,v,v", shuffle<true>, Flow::warp_sync);
}
} // namespace emulation::ptx
