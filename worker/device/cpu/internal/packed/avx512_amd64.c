// The kernels for AVX-512.
#include <immintrin.h>

#define KERNELS packed_avx512
#define TARGET __attribute__((target(AVX512)))
#define LANES 16
#define VECTORS 4
#define SPLAT _mm512_set1_ps
#define FMA _mm512_fmadd_ps
#include "body.h"
