#include "textflag.h"

// Moves the 3 low bytes of four words to the first 12 bytes.
DATA squeeze<>+0(SB)/8, $0x0908060504020100
DATA squeeze<>+8(SB)/8, $0x808080800e0d0c0a
GLOBL squeeze<>(SB), RODATA|NOPTR, $16

// Moves 12 bytes to the 3 high bytes of four words, so that a shift extends their signs.
DATA spread<>+0(SB)/8, $0x0504038002010080
DATA spread<>+8(SB)/8, $0x0b0a098008070680
GLOBL spread<>(SB), RODATA|NOPTR, $16

DATA bias<>+0(SB)/4, $0x00800000
GLOBL bias<>(SB), RODATA|NOPTR, $4

// Y3 collects the bits of all biased words, as in packPortably.
#define PACK8(FROM, TO) \
	VMOVDQU      FROM(SI), Y0; \
	VPADDD       Y2, Y0, Y4;   \
	VPOR         Y4, Y3, Y3;   \
	VPSHUFB      Y1, Y0, Y0;   \
	VMOVDQU      X0, TO(DI);   \
	VEXTRACTI128 $1, Y0, (TO+12)(DI)

#define UNPACK8(FROM, TO) \
	VMOVDQU     FROM(SI), X0;              \
	VINSERTI128 $1, (FROM+12)(SI), Y0, Y0; \
	VPSHUFB     Y1, Y0, Y0;                \
	VPSRAD      $8, Y0, Y0;                \
	VMOVDQU     Y0, TO(DI)

// func packAVX2(packed, words *byte, blocks int) (fit bool)
TEXT ·packAVX2(SB), NOSPLIT, $0-25
	MOVQ           packed+0(FP), DI
	MOVQ           words+8(FP), SI
	MOVQ           blocks+16(FP), CX
	VBROADCASTI128 squeeze<>(SB), Y1
	VPBROADCASTD   bias<>(SB), Y2
	VPXOR          Y3, Y3, Y3

loop:
	PREFETCHT0 2048(SI)
	PACK8(0, 0)
	PACK8(32, 24)
	ADDQ       $64, SI
	ADDQ       $48, DI
	DECQ       CX
	JNZ        loop
	VPSRLD     $24, Y3, Y3
	VPTEST     Y3, Y3
	SETEQ      fit+24(FP)
	VZEROUPPER
	RET

// func unpackAVX2(words, packed *byte, blocks int)
TEXT ·unpackAVX2(SB), NOSPLIT, $0-24
	MOVQ           words+0(FP), DI
	MOVQ           packed+8(FP), SI
	MOVQ           blocks+16(FP), CX
	VBROADCASTI128 spread<>(SB), Y1

loop:
	PREFETCHT0 2048(DI)
	UNPACK8(0, 0)
	UNPACK8(24, 32)
	ADDQ       $48, SI
	ADDQ       $64, DI
	DECQ       CX
	JNZ        loop
	VZEROUPPER
	RET
