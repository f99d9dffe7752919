#include "textflag.h"

// LOAD reads the starts of the rows from the slices at SI, and spreads the factors at AX.
#define LOAD(SPREAD, size) \
	MOVQ (24*0)(SI), BX; SPREAD (size*0)(AX), Y0; \
	MOVQ (24*1)(SI), DX; SPREAD (size*1)(AX), Y1; \
	MOVQ (24*2)(SI), R8; SPREAD (size*2)(AX), Y2; \
	MOVQ (24*3)(SI), R9; SPREAD (size*3)(AX), Y3; \
	MOVQ (24*4)(SI), R10; SPREAD (size*4)(AX), Y4; \
	MOVQ (24*5)(SI), R11; SPREAD (size*5)(AX), Y5; \
	MOVQ (24*6)(SI), R12; SPREAD (size*6)(AX), Y6; \
	MOVQ (24*7)(SI), R13; SPREAD (size*7)(AX), Y7

// VECTOR and SCALAR add the rows at byte CX to the sum at DI. They round each product first.
#define VECTOR(MOVE, MULTIPLY, PLUS) \
	MOVE (DI)(CX*1), Y8; \
	MULTIPLY (BX)(CX*1), Y0, Y9; PLUS Y9, Y8, Y8; \
	MULTIPLY (DX)(CX*1), Y1, Y9; PLUS Y9, Y8, Y8; \
	MULTIPLY (R8)(CX*1), Y2, Y9; PLUS Y9, Y8, Y8; \
	MULTIPLY (R9)(CX*1), Y3, Y9; PLUS Y9, Y8, Y8; \
	MULTIPLY (R10)(CX*1), Y4, Y9; PLUS Y9, Y8, Y8; \
	MULTIPLY (R11)(CX*1), Y5, Y9; PLUS Y9, Y8, Y8; \
	MULTIPLY (R12)(CX*1), Y6, Y9; PLUS Y9, Y8, Y8; \
	MULTIPLY (R13)(CX*1), Y7, Y9; PLUS Y9, Y8, Y8; \
	MOVE Y8, (DI)(CX*1)

#define SCALAR(MOVE, MULTIPLY, PLUS) \
	MOVE (DI)(CX*1), X8; \
	MULTIPLY (BX)(CX*1), X0, X9; PLUS X9, X8, X8; \
	MULTIPLY (DX)(CX*1), X1, X9; PLUS X9, X8, X8; \
	MULTIPLY (R8)(CX*1), X2, X9; PLUS X9, X8, X8; \
	MULTIPLY (R9)(CX*1), X3, X9; PLUS X9, X8, X8; \
	MULTIPLY (R10)(CX*1), X4, X9; PLUS X9, X8, X8; \
	MULTIPLY (R11)(CX*1), X5, X9; PLUS X9, X8, X8; \
	MULTIPLY (R12)(CX*1), X6, X9; PLUS X9, X8, X8; \
	MULTIPLY (R13)(CX*1), X7, X9; PLUS X9, X8, X8; \
	MOVE X8, (DI)(CX*1)

// func addGroup64(sum []float64, rows *[8][]float64, factors *[8]float64)
TEXT ·addGroup64(SB), NOSPLIT, $0-40
	MOVQ rows+24(FP), SI
	MOVQ factors+32(FP), AX
	LOAD(VBROADCASTSD, 8)
	MOVQ sum_base+0(FP), DI
	MOVQ sum_len+8(FP), SI
	SHLQ $3, SI
	LEAQ -32(SI), AX
	XORQ CX, CX

vectors:
	CMPQ CX, AX
	JGT  scalars
	VECTOR(VMOVUPD, VMULPD, VADDPD)
	ADDQ $32, CX
	JMP  vectors

scalars:
	CMPQ CX, SI
	JGE  done
	SCALAR(VMOVSD, VMULSD, VADDSD)
	ADDQ $8, CX
	JMP  scalars

done:
	VZEROUPPER
	RET

// func addGroup32(sum []float32, rows *[8][]float32, factors *[8]float32)
TEXT ·addGroup32(SB), NOSPLIT, $0-40
	MOVQ rows+24(FP), SI
	MOVQ factors+32(FP), AX
	LOAD(VBROADCASTSS, 4)
	MOVQ sum_base+0(FP), DI
	MOVQ sum_len+8(FP), SI
	SHLQ $2, SI
	LEAQ -32(SI), AX
	XORQ CX, CX

vectors:
	CMPQ CX, AX
	JGT  scalars
	VECTOR(VMOVUPS, VMULPS, VADDPS)
	ADDQ $32, CX
	JMP  vectors

scalars:
	CMPQ CX, SI
	JGE  done
	SCALAR(VMOVSS, VMULSS, VADDSS)
	ADDQ $4, CX
	JMP  scalars

done:
	VZEROUPPER
	RET
