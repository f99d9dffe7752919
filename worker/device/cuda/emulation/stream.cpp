// Streams and events. Work runs on the calling host thread: when it is queued, or, with work=late,
// when a caller waits for it. So a missing synchronisation always shows.
#include "driver.h"

#include "configuration.h"
#include "fault.h"

using namespace emulation;

namespace emulation {
// do_one runs the oldest piece of work of a stream.
static CUresult do_one(CUstream stream) {
  Work work = std::move(stream->work.front());
  stream->work.pop_front();
  Context *context = stream->context;
  if (!context->broken) context->broken = work();
  stream->done++;
  return context->broken;
}

// reach runs work of a stream until `at` pieces are done.
static CUresult reach(CUstream stream, unsigned long long at) {
  while (stream->done < at) do_one(stream);
  return stream->context->broken;
}

CUresult finish(Context *context, CUstream stream) { return stream ? reach(stream, stream->issued) : finish_all(context); }

CUresult finish_all(Context *context) {
  time_context_wait();
  for (auto stream : context->streams) reach(stream, stream->issued);
  return context->broken;
}

// The default stream waits for all blocking streams and they wait for it, so its work runs
// immediately.
CUresult submit(Context *context, CUstream stream, Work work) {
  if (context->broken) return context->broken;
  if (!stream) {
    for (auto other : context->streams)
      if (!(other->flags & CU_STREAM_NON_BLOCKING)) reach(other, other->issued);
    if (!context->broken) context->broken = work();
    return context->broken;
  }
  if (!context->streams.count(stream)) {
    report("work for a stream that was destroyed, or is of another context");
    return CUDA_ERROR_INVALID_HANDLE;
  }
  stream->work.push_back(std::move(work));
  stream->issued++;
  return configuration().late ? CUDA_SUCCESS : reach(stream, stream->issued);
}

bool refuses_wait(bool sleeps, const char *function) {
  if (sleeps || !configuration().refuses_spinning) return false;
  return report("%s would spin: want the flag BLOCKING_SYNC", function), true;
}

static bool known(Context *context, CUstream stream) { return !stream || context->streams.count(stream); }
} // namespace emulation

CUresult CUDAAPI cuStreamCreateWithPriority(CUstream *stream, unsigned flags, int priority) {
  Call call;
  if (call.refused) return call.refused;
  *stream = new CUstream_st{call.context, flags, priority, {}};
  call.context->streams.insert(*stream);
  return CUDA_SUCCESS;
}

CUresult CUDAAPI cuStreamCreate(CUstream *stream, unsigned flags) { return cuStreamCreateWithPriority(stream, flags, 0); }

CUresult CUDAAPI cuStreamDestroy(CUstream stream) {
  Call call;
  if (!call.context || !stream || !call.context->streams.count(stream)) return CUDA_ERROR_INVALID_HANDLE;
  finish(call.context, stream);
  call.context->streams.erase(stream);
  delete stream;
  return call.refused;
}

CUresult CUDAAPI cuStreamSynchronize(CUstream stream) {
  Call call;
  if (call.refused) return call.refused;
  if (!known(call.context, stream)) return CUDA_ERROR_INVALID_HANDLE;
  if (refuses_wait(call.context->sleeps, __func__)) return CUDA_ERROR_NOT_SUPPORTED;
  time_stream_wait(stream);
  return finish(call.context, stream);
}

// Each query runs one piece of work, so that a caller that polls comes to an end.
CUresult CUDAAPI cuStreamQuery(CUstream stream) {
  Call call;
  if (call.refused) return call.refused;
  if (!stream) return finish_all(call.context);
  if (!call.context->streams.count(stream)) return CUDA_ERROR_INVALID_HANDLE;
  if (stream->work.empty()) return CUDA_SUCCESS;
  CUresult result = do_one(stream);
  return result ? result : stream->work.empty() ? CUDA_SUCCESS : CUDA_ERROR_NOT_READY;
}

CUresult CUDAAPI cuStreamWaitEvent(CUstream stream, CUevent event, unsigned) {
  Call call;
  if (call.refused) return call.refused;
  if (!call.context->events.count(event)) return CUDA_ERROR_INVALID_HANDLE;
  CUstream of = event->stream;
  auto at = event->at;
  if (!of) return CUDA_SUCCESS;
  return submit(call.context, stream, [=] { return of->context->streams.count(of) ? reach(of, at) : CUDA_SUCCESS; });
}

CUresult CUDAAPI cuStreamGetPriority(CUstream stream, int *priority) { return *priority = stream ? stream->priority : 0, CUDA_SUCCESS; }
CUresult CUDAAPI cuStreamGetFlags(CUstream stream, unsigned *flags) { return *flags = stream ? stream->flags : 0, CUDA_SUCCESS; }

CUresult CUDAAPI cuCtxGetStreamPriorityRange(int *least, int *greatest) { return *least = 0, *greatest = -5, CUDA_SUCCESS; }

CUresult CUDAAPI cuLaunchHostFunc(CUstream stream, CUhostFn function, void *argument) {
  Call call;
  if (call.refused) return call.refused;
  return submit(call.context, stream, [=] { return function(argument), CUDA_SUCCESS; });
}

CUresult CUDAAPI cuEventCreate(CUevent *event, unsigned flags) {
  Call call;
  if (call.refused) return call.refused;
  *event = new CUevent_st{call.context, (flags & CU_EVENT_BLOCKING_SYNC) != 0};
  call.context->events.insert(*event);
  return CUDA_SUCCESS;
}

CUresult CUDAAPI cuEventDestroy(CUevent event) {
  Call call;
  if (!call.context || !call.context->events.count(event)) return CUDA_ERROR_INVALID_HANDLE;
  // the pending work writes the event's time
  if (event->stream && call.context->streams.count(event->stream)) reach(event->stream, event->at);
  call.context->events.erase(event);
  delete event;
  return CUDA_SUCCESS;
}

CUresult CUDAAPI cuEventRecord(CUevent event, CUstream stream) {
  Call call;
  if (call.refused) return call.refused;
  if (!call.context->events.count(event) || !known(call.context, stream)) return CUDA_ERROR_INVALID_HANDLE;
  if (event->stream && call.context->streams.count(event->stream)) reach(event->stream, event->at);
  event->stream = stream, event->ends = stream ? stream->ends : 0;
  event->at = stream ? stream->issued + 1 : 0;
  return submit(call.context, stream, [=] { return event->seconds = clock_seconds(), CUDA_SUCCESS; });
}

CUresult CUDAAPI cuEventSynchronize(CUevent event) {
  Call call;
  if (call.refused) return call.refused;
  if (!call.context->events.count(event)) return CUDA_ERROR_INVALID_HANDLE;
  if (refuses_wait(event->sleeps, __func__)) return CUDA_ERROR_NOT_SUPPORTED;
  wait_until(event->ends);
  return event->stream && call.context->streams.count(event->stream) ? reach(event->stream, event->at) : CUDA_SUCCESS;
}

CUresult CUDAAPI cuEventQuery(CUevent event) {
  Call call;
  if (call.refused) return call.refused;
  if (!call.context->events.count(event)) return CUDA_ERROR_INVALID_HANDLE;
  if (clock_seconds() < event->ends) return CUDA_ERROR_NOT_READY;
  CUstream stream = event->stream;
  if (!stream || !call.context->streams.count(stream) || stream->done >= event->at) return CUDA_SUCCESS;
  CUresult result = do_one(stream);
  return result ? result : stream->done >= event->at ? CUDA_SUCCESS : CUDA_ERROR_NOT_READY;
}

CUresult CUDAAPI cuEventElapsedTime(float *milliseconds, CUevent from, CUevent to) {
  Call call;
  if (call.refused) return call.refused;
  if (!from->seconds || !to->seconds) return CUDA_ERROR_NOT_READY;
  return *milliseconds = static_cast<float>((to->seconds - from->seconds) * 1e3), CUDA_SUCCESS;
}
