// The part of cuBLASLt's binary interface that this package uses, in our own declarations. Versions
// 12 and 13 agree on it, and header_check.cpp compares it with NVIDIA's header. Functions return a
// status, which is 0 for success. Handles, descriptors, layouts and preferences are pointers to
// objects of the library.
//
// The library's matrices are column-major: element (row, col) is at[col*ld + row].
#pragma once
#include <stddef.h>
#include <stdint.h>

// cublasStatus_t
enum { LT_SUCCESS = 0, LT_INVALID_VALUE = 7, LT_EXECUTION_FAILED = 13, LT_NOT_SUPPORTED = 15 };
// cudaDataType
enum { LT_R_32F = 0, LT_R_16BF = 14 };
// cublasComputeType_t
enum { LT_COMPUTE_32F = 68, LT_COMPUTE_32F_PEDANTIC = 69 };
// cublasOperation_t
enum { LT_OP_N = 0, LT_OP_T = 1 };
// attributes of a descriptor, int32_t each
enum { LT_DESC_TRANSA = 3, LT_DESC_TRANSB = 4, LT_DESC_EPILOGUE = 7 };
// attribute of a descriptor: the device address of one element of d's type for each row
enum { LT_DESC_BIAS_POINTER = 8 };
// cublasLtEpilogue_t
enum { LT_EPILOGUE_DEFAULT = 1, LT_EPILOGUE_BIAS = 4 };
// attributes of layouts: uint64_t, uint64_t and int64_t
enum { LT_LAYOUT_ROWS = 2, LT_LAYOUT_COLS = 3, LT_LAYOUT_LD = 4 };
// attribute of preferences: size in bytes, uint64_t
enum { LT_PREF_MAX_WORKSPACE = 1 };
// attributes of preferences, uint32_t each
enum { LT_PREF_REDUCTION_SCHEMES = 3, LT_PREF_ALIGNMENT_A = 5, LT_PREF_ALIGNMENT_B, LT_PREF_ALIGNMENT_C, LT_PREF_ALIGNMENT_D };
// cublasLtReductionScheme_t
enum { LT_REDUCTION_COMPUTE_TYPE = 2 };
// attributes of algorithms: uint32_t each, and uint16_t from LT_ALGO_INNER_SHAPE on
enum { LT_ALGO_ID = 0, LT_ALGO_PARTS = 2, LT_ALGO_STAGES = 6, LT_ALGO_INNER_SHAPE = 7, LT_ALGO_CLUSTER_SHAPE = 8 };
// cublasLtMatmulStages_t: the values between these two double the terms in a stage
enum { LT_STAGES_8_AUTO = 32, LT_STAGES_256_AUTO = 37 };

// cublasLtMatmulAlgo_t: a value that may be copied and kept
struct lt_algorithm {
  uint64_t data[8];
};

// cublasLtMatmulHeuristicResult_t
struct lt_choice {
  struct lt_algorithm algorithm;
  size_t workspace; // bytes
  int status;       // status of this algorithm
  float waves;
  int reserved[4];
};

// The library's functions. In the library, their names begin with cublasLt.
struct lt_calls {
  size_t (*GetVersion)(void); // 10000*major + 100*minor + patch
  const char *(*GetStatusName)(int status);
  int (*Create)(void **handle);
  int (*Destroy)(void *handle);
  int (*MatmulDescCreate)(void **desc, int compute, int scale);
  int (*MatmulDescDestroy)(void *desc);
  int (*MatmulDescSetAttribute)(void *desc, int attribute, const void *value, size_t bytes);
  int (*MatrixLayoutCreate)(void **layout, int type, uint64_t rows, uint64_t cols, int64_t ld);
  int (*MatrixLayoutSetAttribute)(void *layout, int attribute, const void *value, size_t bytes);
  int (*MatrixLayoutDestroy)(void *layout);
  int (*MatmulPreferenceCreate)(void **preference);
  int (*MatmulPreferenceDestroy)(void *preference);
  int (*MatmulPreferenceSetAttribute)(void *preference, int attribute, const void *value, size_t bytes);
  int (*MatmulAlgoGetHeuristic)(void *handle, void *desc, void *a, void *b, void *c, void *d, void *preference, int wanted, struct lt_choice *choices, int *found);
  int (*MatmulAlgoConfigGetAttribute)(const struct lt_algorithm *algorithm, int attribute, void *value, size_t bytes, size_t *written);
  int (*MatmulAlgoConfigSetAttribute)(struct lt_algorithm *algorithm, int attribute, const void *value, size_t bytes);
  // d = alpha*op(a)*op(b) + beta*c on a stream. alpha and beta are host addresses, and d may be c.
  int (*Matmul)(void *handle, void *desc, const void *alpha, const void *a, void *a_layout, const void *b, void *b_layout, const void *beta, const void *c,
      void *c_layout, void *d, void *d_layout, const struct lt_algorithm *algorithm, void *workspace, size_t workspace_bytes, void *stream);
};

// LT_EACH_CALL applies the macro X to the name of every function.
#define LT_EACH_CALL(X)                                                                                                                    \
  X(GetVersion) X(GetStatusName) X(Create) X(Destroy) X(MatmulDescCreate) X(MatmulDescDestroy) X(MatmulDescSetAttribute) X(MatrixLayoutCreate) \
  X(MatrixLayoutDestroy) X(MatmulPreferenceCreate) X(MatmulPreferenceDestroy) X(MatmulPreferenceSetAttribute) X(MatmulAlgoGetHeuristic)         \
  X(MatmulAlgoConfigGetAttribute) X(MatmulAlgoConfigSetAttribute) X(MatrixLayoutSetAttribute) X(Matmul)
