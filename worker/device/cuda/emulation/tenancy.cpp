#include "tenancy.h"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <unistd.h>

#include "configuration.h"
#include "fault.h"

namespace emulation {
namespace {
constexpr int slots = 64;

off_t locate_slot(int slot) { return slot * static_cast<off_t>(sizeof(size_t)); }

struct flock describe_lock(int slot, short type) {
  return {type, SEEK_SET, locate_slot(slot), sizeof(size_t), 0};
}

// A Turn keeps other processes from changing a file. It locks the place after the last slot.
struct Turn {
  explicit Turn(int file) : file(file) { set_lock(F_WRLCK); }
  ~Turn() { set_lock(F_UNLCK); }
  void set_lock(short type) {
    auto lock = describe_lock(slots, type);
    while (file >= 0 && fcntl(file, F_OFD_SETLKW, &lock) && errno == EINTR) continue;
  }
  int file;
};
} // namespace

Tenancy::~Tenancy() {
  if (file >= 0) close(file);
}

CUresult Tenancy::enter_device(CUdevice device) {
  if (!configuration().shared_folder.empty()) {
    std::string name = configuration().shared_folder + "/gpu" + std::to_string(device);
    file = open(name.c_str(), O_CREAT | O_RDWR | O_CLOEXEC, 0666);
    if (file < 0) {
      report("RINGLEADER_EMULATION: open %s: %s", name.c_str(), std::strerror(errno));
      return CUDA_ERROR_OPERATING_SYSTEM;
    }
  }
  Turn turn(file);
  if (CUresult refused = take_slot()) return refused;
  return record_bytes(0) ? CUDA_SUCCESS : CUDA_ERROR_OUT_OF_MEMORY;
}

CUresult Tenancy::take_slot() {
  if (file < 0) return CUDA_SUCCESS;
  if (configuration().exclusive && count_others().contexts) return CUDA_ERROR_DEVICE_UNAVAILABLE;
  for (slot = 0; slot < slots; slot++) {
    auto lock = describe_lock(slot, F_WRLCK);
    if (!fcntl(file, F_OFD_SETLK, &lock)) return CUDA_SUCCESS;
  }
  return CUDA_ERROR_DEVICE_UNAVAILABLE;
}

bool Tenancy::claim_memory(size_t allocated) {
  Turn turn(file);
  return record_bytes(allocated);
}

bool Tenancy::record_bytes(size_t allocated) {
  size_t wanted = configuration().context_bytes + allocated;
  if (wanted > bytes + count_free_bytes()) return false;
  bytes = wanted;
  return file < 0 || pwrite(file, &bytes, sizeof bytes, locate_slot(slot)) > 0;
}

size_t Tenancy::count_free_bytes() const {
  size_t total = configuration().memory;
  return total - std::min(total, bytes + count_others().bytes);
}

Tenancy::Others Tenancy::count_others() const {
  Others others;
  size_t recorded;
  for (int i = 0; file >= 0 && pread(file, &recorded, sizeof recorded, locate_slot(i)) > 0; i++) {
    auto lock = describe_lock(i, F_WRLCK);
    if (fcntl(file, F_OFD_GETLK, &lock) || lock.l_type == F_UNLCK) continue;
    others.contexts++;
    others.bytes += recorded;
  }
  return others;
}
} // namespace emulation
