#include "textflag.h"

// SUM_BLOCKS sums blocks of 64 bytes of count slices, from an offset in bytes on, in registers.
#define SUM_BLOCKS(ADD) \
	MOVQ dst+0(FP), DI;        \
	MOVQ slices+8(FP), R8;     \
	MOVQ count+16(FP), R9;     \
	MOVQ offset+24(FP), BX;    \
	MOVQ blocks+32(FP), CX;    \
	TESTQ CX, CX;              \
	JZ   done;                 \
block:                         \
	PXOR X0, X0;               \
	PXOR X1, X1;               \
	PXOR X2, X2;               \
	PXOR X3, X3;               \
	MOVQ R8, AX;               \
	MOVQ R9, DX;               \
vector:                        \
	MOVQ (AX), SI;             \
	PREFETCHT0 1024(SI)(BX*1); \
	MOVOU (SI)(BX*1), X4;      \
	MOVOU 16(SI)(BX*1), X5;    \
	MOVOU 32(SI)(BX*1), X6;    \
	MOVOU 48(SI)(BX*1), X7;    \
	ADD  X4, X0;               \
	ADD  X5, X1;               \
	ADD  X6, X2;               \
	ADD  X7, X3;               \
	ADDQ $24, AX;              \
	DECQ DX;                   \
	JNZ  vector;               \
	PREFETCHT0 1024(DI);       \
	MOVOU X0, (DI);            \
	MOVOU X1, 16(DI);          \
	MOVOU X2, 32(DI);          \
	MOVOU X3, 48(DI);          \
	ADDQ $64, DI;              \
	ADDQ $64, BX;              \
	DECQ CX;                   \
	JNZ  block;                \
done:                          \
	RET

// func sumBlocksInt64(dst, slices unsafe.Pointer, count, offset, blocks int)
TEXT ·sumBlocksInt64(SB), NOSPLIT, $0-40
	SUM_BLOCKS(PADDQ)

// func sumBlocksInt32(dst, slices unsafe.Pointer, count, offset, blocks int)
TEXT ·sumBlocksInt32(SB), NOSPLIT, $0-40
	SUM_BLOCKS(PADDL)

// func sumBlocksInt16(dst, slices unsafe.Pointer, count, offset, blocks int)
TEXT ·sumBlocksInt16(SB), NOSPLIT, $0-40
	SUM_BLOCKS(PADDW)
