// The kernels for NEON.
#include <arm_neon.h>

#define KERNELS packed_neon
#define TARGET
#define LANES 4
#define VECTORS 4
#define SPLAT vdupq_n_f32
#define FMA(a, b, c) vfmaq_f32(c, a, b)
#include "body.h"
