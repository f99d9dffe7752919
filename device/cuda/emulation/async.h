// The twin of cp.async. It takes every liberty that a GPU has: the target is undefined as soon as a
// copy starts, and gets its bytes only in the wait that covers the copy's group.
#pragma once

namespace emulation {
void start_copy(void *to, const void *from, unsigned bytes, bool wanted);
void commit_group();
// await_groups completes the thread's committed groups, except for the newest `pending` ones.
void await_groups(unsigned pending);
// end_copies ends the kernel if the thread returns with a copy that could still overwrite anything.
void end_copies();
// forget_copies drops the copies of the previous block.
void forget_copies();
} // namespace emulation
