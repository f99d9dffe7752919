// With shard=MS, the device computes nothing, but its work takes time. So a job of any size shows
// how busy the host keeps a GPU. Without that setting, these functions do nothing.
//
// The durations are assumptions: see timing.cpp. Kernels of different streams do not delay each
// other, so times with several lanes mean nothing. A thread that waits sleeps. Callers hold the
// device lock.
#pragma once
#include <cstddef>

struct CUstream_st;

namespace emulation {
void time_kernel(CUstream_st *stream);
void time_product(CUstream_st *stream, double operations);
// time_copy also waits for a copy on the default stream.
void time_copy(CUstream_st *stream, size_t bytes, bool to_device);
void time_stream_wait(CUstream_st *stream);
void time_context_wait();
// wait_until lets the present call of the API last until a time of clock_seconds.
void wait_until(double time);
double clock_seconds();

// mark_shard and mark_update are called at the same place of each shard, and in each update. The
// first update after a shard reports what has happened since the previous report.
void mark_shard();
void mark_update(size_t memory_in_use);

// A Delay spends the time of a call when it ends, after the device lock has been released.
struct Delay {
  ~Delay();
};
} // namespace emulation
