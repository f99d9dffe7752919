// What libcuda.cpp needs from the strict device, without the headers of PyTorch.
#pragma once

#include <cstddef>
#include <cstdint>

extern "C" {
// Finds the live storage of the device that contains an address.
bool find_storage(uintptr_t address, uintptr_t *begin, size_t *bytes);
// Returns the text of the error that every call now raises, or null.
const char *read_failure();
void fail_kernel(const char *text);
void count_launch(const char *kernel, int64_t touched);
}
