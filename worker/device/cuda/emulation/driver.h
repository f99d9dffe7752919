// The objects behind the handles of the driver API. Callers must hold the device lock.
#pragma once
#include <condition_variable>
#include <cuda.h>
#include <deque>
#include <functional>
#include <mutex>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "tenancy.h"
#include "timing.h"

namespace emulation {
struct Stream;

// A piece of work of a stream. After an error, the context stays broken.
using Work = std::function<CUresult()>;

struct Context {
  CUdevice device;
  bool primary;
  int uses; // reference count of a primary context
  CUresult broken = CUDA_SUCCESS; // the first error of the device, which all later calls return
  long launches_to_failure = 0;   // launches until the injected failure; 0: none
  bool sleeps = false;            // in its waits, rather than spinning
  std::set<CUstream> streams;
  std::set<CUevent> events;
  std::set<CUmodule> modules;
  std::set<std::string> loaded; // see load_code
  Tenancy tenancy;
};

// DeviceLock is a recursive and fair lock. With a std::mutex, a thread that launches kernels in a
// loop would starve the others.
class DeviceLock {
public:
  void lock();
  void unlock();

private:
  std::mutex guard;
  std::condition_variable turn;
  unsigned long long next = 0, serving = 0; // next ticket, and the ticket that may enter
  std::thread::id owner;
  unsigned depth = 0; // recursion depth
};
DeviceLock &device_lock();

// current returns the context of the calling thread, or null.
Context *current();

// Call begins each function of the API: it acquires the device lock and finds the context.
class Call {
public:
  explicit Call(bool needs_context = true);
  Context *context;
  CUresult refused; // CUDA_SUCCESS, or the reason why the call fails
private:
  Delay delay; // ends after guard
  std::lock_guard<DeviceLock> guard;
};

// submit adds work to a stream. Unless work=late is set, the work runs before submit returns.
CUresult submit(Context *context, CUstream stream, Work work);
// finish runs all pending work of a stream, and finish_all that of a context.
CUresult finish(Context *context, CUstream stream);
CUresult finish_all(Context *context);
// refuses_wait reports a wait that would spin, if the settings forbid that.
bool refuses_wait(bool sleeps, const char *function);
// load_code spends the time of a first use. As under a real driver, all other calls wait too.
void load_code(Context *context, const std::string &name, const std::string &variant = "");
// fails counts a launch and returns true if the settings inject a failure into this launch.
bool fails(Context *context, const char *launch);
} // namespace emulation

// CUDA's opaque types.
struct CUctx_st : emulation::Context {};
struct CUstream_st {
  emulation::Context *context;
  unsigned flags;
  int priority;
  std::deque<emulation::Work> work;
  unsigned long long issued = 0, done = 0; // number of pieces of work
  double ends = 0;                         // time at which its work ends: see timing.h
};
struct CUevent_st {
  emulation::Context *context;
  bool sleeps;
  CUstream stream = nullptr;
  unsigned long long at = 0; // complete when its stream has done this many pieces of work
  double seconds = 0;        // time of completion
  double ends = 0;           // that of its stream when it was recorded
};
