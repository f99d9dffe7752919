// The kernels for AVX2.
#include <immintrin.h>

#define KERNELS packed_avx2
#define TARGET __attribute__((target("avx2,fma")))
#define LANES 8
#define VECTORS 2
#define SPLAT _mm256_set1_ps
#define FMA _mm256_fmadd_ps
#include "body.h"
