#include "symbols.h"

#include <charconv>

namespace emulation::ptx {
static unsigned round_up(unsigned n, unsigned to) { return (n + to - 1) / to * to; }

Symbols::Symbols(Kernel &kernel, SharedArrays of_module)
    : kernel(kernel), unplaced(std::move(of_module)), dynamic_shared(kernel.slots++) {
  static constexpr std::string_view special[special_slots] = {
      "%tid.x",   "%tid.y",   "%tid.z",   "%ntid.x",   "%ntid.y",   "%ntid.z",
      "%ctaid.x", "%ctaid.y", "%ctaid.z", "%nctaid.x", "%nctaid.y", "%nctaid.z"};
  for (Slot slot = 0; slot < special_slots; slot++) scopes[0].names[special[slot]] = {slot};
}

void Symbols::declare_parameter(std::string_view name, unsigned bytes) {
  kernel.parameters.push_back({kernel.slots, bytes});
  scopes[0].names[name] = {kernel.slots++};
}

void Symbols::declare_register(std::string_view name, unsigned bytes) {
  scopes.back().names[name] = {kernel.slots++, true, bytes == 8};
}

void Symbols::declare_registers(std::string_view prefix, unsigned count, unsigned bytes) {
  scopes.back().ranges[prefix] = {count, bytes};
}

// Registers get their slots in the order of first use, which keeps a loop's registers together.
std::optional<Symbol> Symbols::find_in(Scope &scope, std::string_view name) {
  if (auto known = scope.names.find(name); known != scope.names.end()) return known->second;
  auto prefix = name.substr(0, name.find_last_not_of("0123456789") + 1);
  auto range = scope.ranges.find(prefix);
  unsigned number = 0;
  if (range == scope.ranges.end() ||
      std::from_chars(name.begin() + prefix.size(), name.end(), number).ec != std::errc() ||
      number >= range->second.count)
    return std::nullopt;
  return scope.names[name] = {kernel.slots++, true, range->second.bytes == 8};
}

std::optional<Symbol> Symbols::find(std::string_view name) {
  for (auto scope = scopes.rbegin(); scope != scopes.rend(); ++scope)
    if (auto symbol = find_in(*scope, name)) return symbol;
  if (auto array = unplaced.extract(name))
    return scopes[0].names[name] = place_shared(array.mapped());
  return std::nullopt;
}

Symbol Symbols::constant(uint64_t value) {
  auto [entry, is_new] = constants.try_emplace(value, kernel.slots);
  if (is_new) kernel.constants.emplace_back(kernel.slots++, value);
  return {entry->second};
}

Symbol Symbols::place_shared(SharedArray array) {
  if (array.bytes == 0) return {dynamic_shared};
  unsigned address = round_up(kernel.static_shared, array.alignment);
  kernel.static_shared = address + array.bytes;
  return constant(address);
}

void Symbols::place_dynamic_shared() {
  kernel.static_shared = round_up(kernel.static_shared, max_shared_alignment);
  kernel.constants.emplace_back(dynamic_shared, kernel.static_shared);
}
} // namespace emulation::ptx
