// Time encodings (recommender/model/DESIGN.md section 1). The phase of t is reduced in float64.
// Lane 2i is a cosine, lane 2i+1 a sine.
#include "columns.cuh"
#include "elements.cuh"

// time_wave returns lane j at t seconds. quarter shifts all lanes: 0.25 gives the derivative.
__device__ __forceinline__ double time_wave(double t, int64_t j, const double *periods, const float *phases, double quarter) {
  double q = t / periods[j / 2], offset = static_cast<double>(phases[j]) * 0.15915494309189533577 + (j % 2 ? 0 : 0.25) + quarter;
  return sin_turns((q - round_even(q)) + offset);
}

// dst is rows x (2*count+1), with the threads of elements.cuh.
extern "C" __global__ void __launch_bounds__(256) encode_time(float *dst, int64_t ldd, int64_t rows, const int64_t *times, int64_t count, const double *periods,
    const float *phases, float log_scale) {
  set_elements(dst, ldd, rows, 2 * count + 1, [&](int64_t r, int64_t j) {
    double t = static_cast<double>(times[r]) / 1000.0;
    return static_cast<float>(j < 2 * count ? time_wave(t, j, periods, phases, 0) : static_cast<double>(log_scale) * log_d(1.0 + t));
  });
}

// The parts of the gradient of the phases, which are the `lanes` columns of a sum: see columns.cuh.
extern "C" __global__ void __launch_bounds__(256) encode_time_backward(double *parts, const float *dy, int64_t lddy, int64_t rows, int64_t lanes, const int64_t *times,
    const double *periods, const float *phases) {
  sum_column_parts(parts, rows, lanes, [&](int64_t r, int64_t j) {
    return static_cast<double>(dy[r * lddy + j]) * time_wave(static_cast<double>(times[r]) / 1000.0, j, periods, phases, 0.25);
  });
}
