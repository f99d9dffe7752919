#include "interpreted.h"

#include <cstring>
#include <elf.h>

#include "configuration.h"
#include "fault.h"

namespace emulation {
const ptx::Module *load_ptx(const std::string &image) try {
  // Tests open hundreds of contexts with the same images.
  static auto &parsed = *new std::map<std::string, ptx::Module>;
  if (image.compare(0, SELFMAG, ELFMAG) == 0)
    throw ptx::Error("the image is machine code: kernels=ptx cannot be combined with capability=");
  auto module = parsed.find(image);
  if (module == parsed.end()) module = parsed.emplace(image, ptx::parse_module(image)).first;
  return &module->second;
} catch (const ptx::Error &error) {
  report("load PTX: %s", error.what());
  return nullptr;
}

Work interpret_launch(const std::string &name, const ptx::Kernel &kernel, ptx::Launch launch,
                      void **parameters) {
  for (auto parameter : kernel.parameters)
    std::memcpy(&launch.arguments.emplace_back(0), *parameters++, parameter.bytes);
  return [name, &kernel, launch] {
    try {
      ptx::Counts counts = ptx::run_kernel(kernel, launch);
      if (configuration().counts_kernels)
        report("%s read %lu, wrote %lu, mma %lu, bank conflicts %lu", name.c_str(), counts.read,
               counts.written, counts.mma, counts.bank_conflicts);
      return CUDA_SUCCESS;
    } catch (const ptx::Error &error) {
      report("kernel %s, %s", name.c_str(), error.what());
      return CUDA_ERROR_ILLEGAL_ADDRESS;
    }
  };
}
} // namespace emulation
