// Copies matrices of NaNs of falling widths into one slot, and fails if a gap is not zero.
#include "../gemm.c"
#include "../lane.c"

#include <stdio.h>

enum { ROWS = 3, WIDEST = 300 };

int main(void) {
  static float nans[ROWS * WIDEST];
  memset(nans, 0xff, sizeof nans);
  cpu_lane lane = {.products = CPU_BFLOAT16_NATIVE, .isa = cpu_best_isa()};
  for (int cols = WIDEST; cols > 0; cols--) {
    cpu_mat matrix = {.addr = (uintptr_t)nans, .rows = ROWS, .cols = cols, .stride = WIDEST};
    cpu_operand copy = cpu_read_operand(&lane, CPU_SLOT_A, matrix, 0);
    for (int i = 0; i < ROWS * copy.ld; i++) {
      int got = ((uint16_t *)copy.addr)[i];
      int expected = i % copy.ld < cols ? 0xffff : 0;
      if (got == expected) continue;
      printf("element %d of a copy with %d columns is %#x; expected %#x\n", i, cols, got, expected);
      return 1;
    }
  }
}
