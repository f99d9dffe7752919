// Connects the PTX interpreter to the driver API, for kernels=ptx.
#pragma once
#include "driver.h"
#include "ptx/ptx.h"

namespace emulation {
// load_ptx returns the kernels of an image. It reports invalid PTX and returns null.
const ptx::Module *load_ptx(const std::string &image);

// interpret_launch copies the arguments and returns the launch as work for a stream. If the kernel
// has a fault, the work reports it and breaks the context.
Work interpret_launch(const std::string &name, const ptx::Kernel &kernel, ptx::Launch launch,
                      void **parameters);
} // namespace emulation
