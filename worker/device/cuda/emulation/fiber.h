// Fibers: stacks between which a host thread switches in about 2 ns. The switch is x86-64 assembly.
#pragma once
#include <cstddef>

namespace emulation {
struct Fiber {
  void *top; // stack pointer while the fiber is suspended
  Fiber *next;
};

// Size of a stack. An inaccessible page follows each stack.
constexpr size_t fiber_stack = 256 << 10;

// take_fiber returns a fiber that starts with `begin`, which never returns, or a fiber that was
// given back and continues from there.
Fiber *take_fiber(void (*begin)());
void give_back(Fiber *fiber);
// forget_fibers resets all fibers after a kernel has failed.
void forget_fibers();
} // namespace emulation

// emulation_switch saves the caller's registers at *from and continues with those at `to`.
extern "C" void emulation_switch(void **from, void *to);
