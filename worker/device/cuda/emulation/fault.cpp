#include "fault.h"

#include <csignal>
#include <cstdarg>
#include <cstdint>
#include <cstdio>
#include <cstring>
#include <initializer_list>
#include <pthread.h>
#include <ucontext.h>
#include <unistd.h>

#include "block.h"
#include "memory.h"

namespace emulation {
void report(const char *format, ...) {
  char line[700] = "emulation: ";
  size_t begin = std::strlen(line);
  va_list arguments;
  va_start(arguments, format);
  std::vsnprintf(line + begin, sizeof line - begin - 1, format, arguments);
  va_end(arguments);
  std::strcat(line, "\n");
  (void)!write(STDERR_FILENO, line, std::strlen(line));
}

static thread_local bool in_kernel;
void set_in_kernel(bool yes) { in_kernel = yes; }

// A kernel accessed an inaccessible page: end the kernel, not the process. Signals outside of
// kernels belong to Go, whose handler was installed before this one.
static void on_signal(int signal, siginfo_t *info, void *context) {
  if (!in_kernel) {
    struct sigaction standard = {};
    standard.sa_handler = SIG_DFL;
    sigaction(signal, &standard, nullptr);
    return; // the signal repeats with the default action
  }
  pthread_sigmask(SIG_SETMASK, &static_cast<ucontext_t *>(context)->uc_sigmask, nullptr);
  if (signal == SIGFPE) escape_with("divides an integer by 0");
  bool write = static_cast<ucontext_t *>(context)->uc_mcontext.gregs[REG_ERR] & 2;
  auto address = reinterpret_cast<uintptr_t>(info->si_addr);
  char message[256];
  std::snprintf(message, sizeof message, "%s %p: %s", write ? "writes" : "reads", info->si_addr, describe(address));
  escape_with(message);
}

// Installed before Go's runtime, which forwards signals that occur in C code.
__attribute__((constructor)) static void catch_signals() {
  for (int signal : {SIGSEGV, SIGBUS, SIGFPE}) {
    struct sigaction action = {};
    action.sa_sigaction = on_signal;
    action.sa_flags = SA_SIGINFO | SA_ONSTACK;
    sigaction(signal, &action, nullptr);
  }
}
} // namespace emulation
