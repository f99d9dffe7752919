// The match counts with AVX-512.
#define TARGET __attribute__((target("avx512f,avx512dq")))
#define LANES 16
#define COUNT likeness_count_avx512
#include "count.h"
