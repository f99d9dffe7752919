// Every kernel includes this file first. It is the only file that distinguishes the compilers:
// nvcc, and the host's compiler for the emulated device (../emulation).
//
// A kernel begins with
//
// 	extern "C" __global__ void __launch_bounds__(THREADS) NAME(
//
// and is launched only from Go, through a function that ../internal/kernel derives from its
// parameters. Each is a scalar or a pointer of at most 8 bytes.
#pragma once
#include <stdint.h>

// INOUT marks memory that a kernel reads and writes. It only writes other memory that is not const.
#define INOUT

using bfloat16 = uint16_t;

constexpr int WARP_SIZE = 32;
constexpr uint32_t ALL_LANES = 0xFFFFFFFFu;

#ifdef RINGLEADER_EMULATED
#include "../emulation/device.h"
#else
#include <cuda_bf16.h>
#include <cuda_fp16.h>

// DYNAMIC_SHARED declares NAME as the block's dynamic shared memory, an array of TYPE aligned to
// 128 bytes.
extern __shared__ __align__(128) unsigned char dynamic_shared[];
#define DYNAMIC_SHARED(type, name) type *name = reinterpret_cast<type *>(dynamic_shared)
#endif
