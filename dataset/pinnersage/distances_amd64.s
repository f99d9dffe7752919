#include "textflag.h"

// SQUARE adds the squared differences of Y4 and eight numbers of the row at DI to a sum.
#define SQUARE(offset, sum) VSUBPS offset(DI), Y4, Y5; VMULPS Y5, Y5, Y5; VADDPS Y5, sum, sum

// func measureBlock(squares *[32]float32, item, block []float32)
TEXT ·measureBlock(SB), NOSPLIT, $0-56
	MOVQ   item_base+8(FP), SI
	MOVQ   item_len+16(FP), CX
	MOVQ   block_base+32(FP), DI
	VXORPS Y0, Y0, Y0
	VXORPS Y1, Y1, Y1
	VXORPS Y2, Y2, Y2
	VXORPS Y3, Y3, Y3

rows:
	DECQ         CX
	JLT          done
	VBROADCASTSS (SI), Y4
	SQUARE(0, Y0)
	SQUARE(32, Y1)
	SQUARE(64, Y2)
	SQUARE(96, Y3)
	ADDQ         $4, SI
	ADDQ         $128, DI
	JMP          rows

done:
	MOVQ    squares+0(FP), AX
	VMOVUPS Y0, (AX)
	VMOVUPS Y1, 32(AX)
	VMOVUPS Y2, 64(AX)
	VMOVUPS Y3, 96(AX)
	VZEROUPPER
	RET
