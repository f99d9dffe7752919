#include "timing.h"

#include <algorithm>
#include <chrono>
#include <sys/prctl.h>
#include <thread>
#include <utility>

#include "configuration.h"
#include "driver.h"
#include "fault.h"

namespace emulation {
// The host's time to queue work, the least time of a kernel and of a copy, and PCIe 4.0 x16.
constexpr double queue_seconds = 3e-6, kernel_seconds = 2e-6, copy_seconds = 6e-6;
constexpr double bytes_per_second = 25e9;
// Smaller copies do not queue behind those of other streams.
constexpr size_t large_copy = 64 << 10;

static thread_local double call_ends;
static double kernels_end, link_ends[2], default_stream_ends;

// Since the previous report:
static struct {
  double began, busy, longest_idle;
  size_t shards, waits, uploaded, uploaded_idle;
} step;

// The time of a shard is divided among its products, at the speed that the shard before needed.
static struct {
  double operations, kernels;
} shard;
static double seconds_per_operation, most_operations;

static bool is_timed() { return configuration().shard_seconds > 0; }

double clock_seconds() {
  return std::chrono::duration<double>(std::chrono::steady_clock::now().time_since_epoch()).count();
}

void wait_until(double time) { call_ends = std::max(call_ends, time); }

Delay::~Delay() {
  constexpr double waking = 60e-6; // a thread needs about this long, so the rest is a busy wait
  double end = std::exchange(call_ends, 0);
  if (end == 0) return;
  if (double sleep = end - waking - clock_seconds(); sleep > 0) {
    prctl(PR_SET_TIMERSLACK, 1);
    std::this_thread::sleep_for(std::chrono::duration<double>(sleep));
  }
  while (clock_seconds() < end) continue;
}

// queue_work returns the end of a stream's work, from which on new work can run.
static double &queue_work(CUstream stream) {
  wait_until(clock_seconds() + queue_seconds);
  double &end = stream ? stream->ends : default_stream_ends;
  return end = std::max(end, call_ends);
}

static void compute(CUstream stream, double seconds) {
  double &end = queue_work(stream), start = std::exchange(end, end + seconds);
  if (kernels_end == 0) step.began = kernels_end = start;
  step.longest_idle = std::max(step.longest_idle, start - kernels_end);
  step.busy += std::max(end, kernels_end) - std::max(start, kernels_end);
  kernels_end = std::max(end, kernels_end);
}

void time_kernel(CUstream stream) {
  if (is_timed()) shard.kernels++, compute(stream, kernel_seconds);
}

void time_product(CUstream stream, double operations) {
  if (is_timed())
    shard.operations += operations, compute(stream, operations * seconds_per_operation);
}

void time_copy(CUstream stream, size_t bytes, bool to_device) {
  if (!is_timed()) return;
  double &end = queue_work(stream), seconds = static_cast<double>(bytes) / bytes_per_second;
  if (to_device) step.uploaded += bytes, step.uploaded_idle += end >= kernels_end ? bytes : 0;
  if (bytes < large_copy) end += seconds;
  else end = link_ends[to_device] = std::max(end, link_ends[to_device]) + seconds;
  end += copy_seconds;
  if (!stream) wait_until(end);
}

void time_stream_wait(CUstream stream) {
  step.waits++, wait_until(stream ? stream->ends : default_stream_ends);
}

void time_context_wait() { wait_until(std::max({kernels_end, link_ends[0], link_ends[1]})); }

void mark_shard() {
  auto [operations, kernels] = std::exchange(shard, {});
  step.shards++;
  most_operations = std::max(most_operations, operations);
  // The last shard of an epoch has fewer users, and takes less time.
  if (operations > 0.9 * most_operations)
    seconds_per_operation =
        std::max(configuration().shard_seconds - kernels * kernel_seconds, 0.0) / operations;
}

void mark_update(size_t memory_in_use) {
  if (!is_timed() || step.shards == 0) return;
  report("step of %zu shards: %.6f s, busy %.6f s, longest idle %.6f s, %zu waits, %zu bytes up, "
         "%zu while idle, %zu in use",
         step.shards, kernels_end - step.began, step.busy, step.longest_idle, step.waits,
         step.uploaded, step.uploaded_idle, memory_in_use);
  step = {};
  step.began = kernels_end;
}
} // namespace emulation
