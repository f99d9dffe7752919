// Lanes, scratch memory and device memory.
#define _DEFAULT_SOURCE // madvise
#include "kernels.h"

#include <stdlib.h>

#if defined(__linux__)
#include <sys/mman.h>
#endif

#define ALIGN 64

cpu_lane *cpu_open_lane(int isa)
{
	cpu_lane *l = calloc(1, sizeof *l);
	if (l) l->isa = isa;
	return l;
}

void cpu_close_lane(cpu_lane *l)
{
	cpu_close_primitives(l->primitives);
	for (int i = 0; i < CPU_SLOTS; i++) free(l->slots[i].p);
	free(l->scratch);
	free(l);
}

int cpu_best_isa(void)
{
#if defined(__x86_64__)
	__builtin_cpu_init();
	if (__builtin_cpu_supports("avx512f") && __builtin_cpu_supports("avx512bw") && __builtin_cpu_supports("avx512dq") &&
		__builtin_cpu_supports("avx512vl"))
		return CPU_AVX512;
	if (__builtin_cpu_supports("avx2")) return CPU_AVX2;
#endif
	return CPU_PLAIN;
}

size_t cpu_padded_size(size_t bytes) { return (bytes + ALIGN - 1) / ALIGN * ALIGN; }

// HUGE_PAGE is the size of large pages on most systems. With small pages, passes over long vectors
// spend up to a sixth of their time on address translation.
#define HUGE_PAGE ((size_t)2 << 20)

void *cpu_aligned_alloc(size_t bytes)
{
	bytes = cpu_padded_size(bytes ? bytes : 1);
#if defined(MADV_HUGEPAGE)
	if (bytes >= HUGE_PAGE) {
		void *p = aligned_alloc(HUGE_PAGE, bytes);
		// optional: without large pages the system uses small ones
		if (p) (void)madvise(p, bytes, MADV_HUGEPAGE);
		return p;
	}
#endif
	return aligned_alloc(ALIGN, bytes);
}

void *cpu_alloc_zeroed(size_t bytes)
{
	void *p = cpu_aligned_alloc(bytes);
	if (p) memset(p, 0, bytes);
	return p;
}

void cpu_release(uintptr_t p) { free((void *)p); }
void *cpu_host(uintptr_t p) { return (void *)p; }
void cpu_copy(uintptr_t dst, uintptr_t src, size_t bytes) { memmove((void *)dst, (const void *)src, bytes); }

// cpu_copy_streaming copies with non-temporal stores, for copies that are too large for the caches.
// The destination is then not read before it is written. The ranges must not overlap.
void cpu_copy_streaming(uintptr_t dst, uintptr_t src, size_t bytes)
{
	size_t head = -dst % ALIGN;
	if (head > bytes) head = bytes;
	cpu_copy(dst, src, head);
	stream_copy(dst + head, src + head, bytes - head);
	stream_fence();
}

void cpu_zero(uintptr_t dst, size_t bytes) { memset((void *)dst, 0, bytes); }

int cpu_reserve_scratch(cpu_lane *l, size_t bytes)
{
	l->used = 0;
	if (bytes <= l->size) return CPU_OK;
	// Reserve half as much again, so that slowly growing batches do not allocate at each step.
	size_t size = cpu_padded_size(bytes + bytes / 2);
	free(l->scratch);
	l->scratch = cpu_aligned_alloc(size);
	l->size = l->scratch ? size : 0;
	return l->scratch ? CPU_OK : CPU_NO_MEMORY;
}

void *cpu_take_scratch(cpu_lane *l, size_t bytes)
{
	void *p = l->scratch + l->used;
	l->used += cpu_padded_size(bytes);
	return p;
}

#define TEXT_(x) #x
#define TEXT(x) TEXT_(x)

const char *cpu_compiler(void)
{
#if defined(__clang__)
	return "clang-" TEXT(__clang_major__) "." TEXT(__clang_minor__);
#else
	return "gcc-" TEXT(__GNUC__) "." TEXT(__GNUC_MINOR__);
#endif
}
