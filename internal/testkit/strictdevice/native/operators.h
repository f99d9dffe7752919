// The kernels of the device. Each applies CUDA's rules to its arguments, counts, and lets the
// host's kernel compute.
#pragma once

#include <ATen/Context.h>
#include <ATen/core/dispatch/Dispatcher.h>

#include <cstring>
#include <optional>
#include <set>

#include "runtime.h"
#include "twins.h"

namespace strict {

using Names = std::set<std::string>;

// These have no deterministic kernel, as the manual of torch.use_deterministic_algorithms says.
inline const Names kNondeterministic = {
    "_adaptive_avg_pool2d_backward", "_adaptive_avg_pool3d_backward", "_ctc_loss_backward",
    "adaptive_max_pool2d_backward",  "avg_pool3d_backward",           "fractional_max_pool2d_backward",
    "grid_sampler_2d_backward",      "grid_sampler_3d_backward",      "nll_loss2d_forward",
    "reflection_pad1d_backward",     "reflection_pad3d_backward",     "upsample_bicubic2d_backward",
    "upsample_bilinear2d_backward",  "upsample_linear1d_backward",    "upsample_trilinear3d_backward"};

// These take a number of the host as a tensor, although they are not tagged as pointwise.
inline const Names kTakeNumbers = {"fill", "floor_divide", "index_fill", "masked_fill", "_index_put_impl", "where"};

// These write or return tensors, and launch nothing.
inline const Names kBookkeeping = {"empty", "empty_strided", "empty_like", "resize", "set", "_coalesced",
                                   "_sparse_coo_tensor_with_dims", "_sparse_coo_tensor_with_dims_and_tensors"};

// Returns the name that all forms of an operator share: "add" for aten::add_.Tensor.
inline std::string stemOf(const c10::OperatorHandle& op) {
  std::string name = op.schema().name().substr(std::strlen("aten::"));
  if (name.back() == '_' && name.rfind("__", 0) != 0) name.pop_back();
  return name;
}

// Returns a value in which `replace` has replaced each tensor.
template <class Replace>
c10::IValue mapTensors(const c10::IValue& value, const Replace& replace) {
  if (value.isTensor() && value.toTensor().defined()) return replace(value.toTensor());
  if (!value.isList()) return value;
  c10::impl::GenericList mapped(value.toList().elementType());
  for (const c10::IValue& element : value.toListRef()) mapped.push_back(mapTensors(element, replace));
  return mapped;
}

inline int64_t bytesOf(const at::Tensor& t) { return t.is_sparse() ? 0 : t.numel() * t.itemsize(); }

class Kernel final : public c10::OperatorKernel {
 public:
  Kernel(const c10::OperatorHandle& op, c10::DispatchKey host_key, bool is_pointwise)
      : stem_(stemOf(op)), host_key_(host_key) {
    bool is_foreach = stem_.rfind("_foreach_", 0) == 0;
    copies_ = stem_ == "copy" || stem_ == "copy_sparse_to_sparse" || stem_ == "_foreach_copy";
    takes_numbers_ = is_pointwise || is_foreach || kTakeNumbers.count(stem_);
    takes_indices_ = stem_ == "index" || stem_ == "_index_put_impl";
    draws_ = op.hasTag(at::Tag::nondeterministic_seeded);
    waits_ = op.hasTag(at::Tag::data_dependent_output) || stem_ == "_coalesce" ||
             (op.hasTag(at::Tag::dynamic_output_shape) && !takes_indices_);
    launches_ = op.schema().is_mutable();
    for (const c10::Argument& result : op.schema().returns()) {
      launches_ |= !result.alias_info() && result.type()->str().find("Tensor") != std::string::npos;
    }
    launches_ &= !kBookkeeping.count(stem_) && !copies_;
  }

  void operator()(const c10::OperatorHandle& op, c10::DispatchKeySet, c10::Stack* stack) const {
    Driver& driver = Driver::get();
    driver.check();
    at::AutoDispatchBelowADInplaceOrView plain;
    const std::vector<c10::Argument>& formals = op.schema().arguments();
    size_t base = stack->size() - formals.size();
    c10::Stack given(stack->begin() + base, stack->end());
    checkDeterminism(op, given);

    Twins twins;
    std::vector<at::Tensor> written;
    bool waits = waits_;
    int64_t touched = 0;
    at::Generator generator = Generator::getDefault();
    for (size_t i = 0; i < formals.size(); i++) {
      c10::IValue& value = (*stack)[base + i];
      bool is_written = formals[i].alias_info() && formals[i].alias_info()->isWrite();
      bool is_index = takes_indices_ && formals[i].name() == "indices";
      value = mapTensors(value, [&](const at::Tensor& t) {
        // An index of the host is uploaded, and the host needs the number of a mask's elements.
        waits |= is_index && (!t.is_cuda() || t.scalar_type() == c10::kBool);
        if (!t.is_cuda()) {
          bool is_number = takes_numbers_ && !is_written && (t.dim() == 0 || formals[i].name() == "scalars");
          TORCH_CHECK(copies_ || is_index || is_number, "Expected all tensors to be on the same device, but got ",
                      formals[i].name(), " of ", stem_, " on ", t.device(), ", and others on cuda:0");
          return t;
        }
        bool is_read = !is_written || !(formals[i].is_out() || copies_ || stem_ == "zero" || stem_ == "fill");
        touched += (is_read + is_written) * bytesOf(t);
        if (is_written) written.push_back(twins.toHost(t));
        return twins.toHost(t);
      });
      if (value.isStorage()) value = twins.toHost(value.toStorage());
      if (value.isDevice()) {
        Guard().setDevice(value.toDevice());
        value = c10::Device(c10::kCPU);
      }
      if (value.isGenerator()) {
        generator = std::exchange(value, {}).toGenerator();
        TORCH_CHECK(generator.device().is_cuda(), "Expected a 'cuda' device type for generator but found 'cpu'");
      }
    }

    if (launches_) driver.count("launches", 1, stem_.c_str());
    if (waits) driver.wait(stem_.c_str());
    if (copies_) beginCopies(given, stack->data() + base);
    {
      std::optional<Draw> draw;
      if (draws_) draw.emplace(generator);
      op.redispatchBoxed(c10::DispatchKeySet(host_key_), stack);
    }

    for (const at::Tensor& twin : written) twins.toDevice(twin);
    for (size_t i = base; i < stack->size(); i++) {
      (*stack)[i] = copies_ ? given[0] : mapTensors((*stack)[i], [&](const at::Tensor& t) {
        if (!op.schema().is_mutable()) touched += bytesOf(t);
        // New memory is full of NaN and -1.
        if (stem_.rfind("empty", 0) == 0 && t.has_storage() && t.storage().nbytes() > 0) {
          std::memset(t.storage().mutable_data(), 0xff, t.storage().nbytes());
        }
        return twins.toDevice(t);
      });
    }
    if (launches_ || copies_) driver.count("touched", touched, stem_.c_str());
  }

 private:
  void checkDeterminism(const c10::OperatorHandle& op, const c10::Stack& given) const {
    if (!kNondeterministic.count(stem_)) return;
    std::optional<int> reduction = op.schema().argumentIndexWithName("reduction");
    if (!reduction || given[*reduction].toInt() != at::Reduction::None) {
      at::globalContext().alertNotDeterministic(stem_);
    }
  }

  // given has the arguments of a copy: target, source and non_blocking. on_host has their twins.
  void beginCopies(const c10::Stack& given, c10::IValue* on_host) const {
    Driver& driver = Driver::get();
    auto listTensors = [](const c10::IValue& v) { return v.isList() ? v.toTensorVector() : std::vector{v.toTensor()}; };
    std::vector<at::Tensor> targets = listTensors(given[0]), sources = listTensors(given[1]);
    std::vector<at::Tensor> receivers = listTensors(on_host[0]);
    bool launches = false;
    for (size_t i = 0; i < std::min(targets.size(), sources.size()); i++) {
      const at::Tensor &to = targets[i], &from = sources[i];
      if (to.numel() == 0) continue;
      if (to.is_cuda() == from.is_cuda()) {
        launches = true;
        continue;
      }
      const at::Tensor& host = to.is_cuda() ? from : to;
      bool is_pinned = !host.is_sparse() && driver.isPinned(host.const_data_ptr());
      int64_t bytes = from.is_sparse() ? from._indices().nbytes() + from._values().nbytes() : to.numel() * host.itemsize();
      driver.count(to.is_cuda() ? "up" : "down", bytes, stem_.c_str());
      if (!is_pinned) driver.count("pageable", bytes, stem_.c_str());
      if (!given[2].toBool() || !(is_pinned || to.is_cuda())) {
        driver.wait(stem_.c_str());
      } else if (to.is_cuda()) {
        driver.finishDownloads();  // they precede this copy in the stream, and may be its source
      } else {
        receivers[i] = to.new_empty(to.sizes());
        driver.beginDownload(to, receivers[i]);
      }
    }
    if (launches) driver.count("launches", 1, stem_.c_str());
    on_host[0] = given[0].isList() ? c10::IValue(receivers) : c10::IValue(receivers[0]);
  }

  std::string stem_;
  c10::DispatchKey host_key_;
  bool copies_, takes_numbers_, takes_indices_, draws_, waits_, launches_;
};

// Gives the device a kernel for each operator that has one for the host.
inline void registerKernels() {
  using Key = c10::DispatchKey;
  c10::Dispatcher& dispatcher = c10::Dispatcher::singleton();
  std::vector<c10::OperatorHandle> ops;
  Names pointwise;
  for (const c10::OperatorName& name : dispatcher.getAllOpNames()) {
    std::optional<c10::OperatorHandle> op = dispatcher.findSchema(name);
    if (!op || name.getNamespace() != "aten") continue;
    ops.push_back(*op);
    if (op->hasTag(at::Tag::pointwise)) pointwise.insert(stemOf(*op));
  }
  static auto* registrations = new std::vector<c10::RegistrationHandleRAII>;
  for (const c10::OperatorHandle& op : ops) {
    auto add = [&](Key device_key, Key host_key) {
      auto kernel = std::make_unique<Kernel>(op, host_key, pointwise.count(stemOf(op)));
      registrations->push_back(dispatcher.registerImpl(op.operator_name(), device_key,
          c10::KernelFunction::makeFromBoxedFunctor(std::move(kernel)), std::nullopt, nullptr, "strict device"));
    };
    // All backends share the code of these, which would call into CUDA, or count as many launches.
    const std::string& name = op.schema().name();
    bool is_shared = name == "aten::copy_" || name == "aten::convolution" || name == "aten::convolution_backward" ||
                     name.rfind("aten::_foreach_", 0) == 0;
    if (is_shared || op.hasKernelForDispatchKey(Key::CPU)) add(Key::CUDA, Key::CPU);
    if (op.hasKernelForDispatchKey(Key::SparseCPU)) add(Key::SparseCUDA, Key::SparseCPU);
  }
}

}  // namespace strict
