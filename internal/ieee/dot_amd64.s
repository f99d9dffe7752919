#include "textflag.h"

// func addProducts(a, b []float32) float32
TEXT ·addProducts(SB), NOSPLIT, $0-52
	MOVQ  a_base+0(FP), SI
	MOVQ  a_len+8(FP), DX
	MOVQ  b_base+24(FP), DI
	LEAQ  -4(DX), AX
	XORQ  CX, CX
	XORPS X0, X0

vectors:
	CMPQ   CX, AX
	JGT    scalars
	MOVUPS (SI)(CX*4), X1
	MOVUPS (DI)(CX*4), X2
	MULPS  X2, X1
	ADDPS  X1, X0
	ADDQ   $4, CX
	JMP    vectors

scalars:
	CMPQ  CX, DX
	JGE   done
	MOVSS (SI)(CX*4), X1
	MULSS (DI)(CX*4), X1
	ADDSS X1, X0
	INCQ  CX
	JMP   scalars

done:
	PSHUFD  $0xB1, X0, X1 // neighbours change places
	ADDPS   X1, X0
	MOVHLPS X0, X1
	ADDSS   X1, X0
	MOVSS   X0, ret+48(FP)
	RET
