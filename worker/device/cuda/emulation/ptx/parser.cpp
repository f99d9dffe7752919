// Parses the subset of PTX that fully inlined kernels need. Anything else is an error.
#include <algorithm>

#include "instructions.h"
#include "symbols.h"
#include "tokens.h"

namespace emulation::ptx {
namespace {
const InstructionSet &instruction_set() {
  static const auto &all = *[] { // never destroyed, because threads may outlive main
    auto set = new InstructionSet;
    add_integer_instructions(*set);
    add_float_instructions(*set);
    add_move_instructions(*set);
    add_memory_instructions(*set);
    add_control_instructions(*set);
    add_tensor_instructions(*set);
    return set;
  }();
  return all;
}

// parse_type returns the size of a type in bytes.
unsigned parse_type(Tokens &in) {
  auto type = in.take();
  if (type == ".pred") return 1;
  for (std::string kind : {".b", ".u", ".s", ".f"})
    for (unsigned bytes : {1, 2, 4, 8})
      if (type == kind + std::to_string(8 * bytes)) return bytes;
  in.fail("type " + in_quotes(type) + ": want .pred, or a scalar of 8 to 64 bits");
}

// parse_shared reads what follows .shared, such as: .align 4 .b8 votes[32];
std::pair<std::string_view, SharedArray> parse_shared(Tokens &in, bool dynamic) {
  in.expect(".align");
  unsigned alignment = in.take_integer("alignment", 1, max_shared_alignment);
  unsigned bytes = parse_type(in);
  auto name = in.take();
  if (in.accept("[")) {
    bytes *= dynamic ? 0 : in.take_integer("array length", 1, max_static_shared);
    in.expect("]");
  }
  in.expect(";");
  return {name, {alignment, bytes}};
}

bool fits_shape(std::string_view found, std::string_view wanted) {
  return std::ranges::equal(found, wanted,
                            [](char f, char w) { return f == w || (f == 'r' && w == 'v'); });
}

class KernelParser {
public:
  KernelParser(Tokens &in, Kernel &kernel, const SharedArrays &shared)
      : in(in), kernel(kernel), symbols(kernel, shared) {}

  void parse() {
    parse_parameters();
    parse_launch_bounds();
    parse_body();
    kernel.code.push_back({.flow = Flow::exit, .line = in.line(), .name = "ret"});
    for (auto [index, label] : branches) {
      if (!labels.contains(label)) in.fail("label " + in_quotes(label) + " is not defined");
      kernel.code[index].target = labels[label];
    }
    symbols.place_dynamic_shared();
  }

private:
  void parse_parameters() {
    in.expect("(");
    if (in.accept(")")) return;
    do {
      in.expect(".param");
      unsigned bytes = parse_type(in);
      symbols.declare_parameter(in.take(), bytes);
    } while (in.accept(","));
    in.expect(")");
  }

  void parse_launch_bounds() {
    if (in.accept(".maxntid")) {
      kernel.max_threads = 1;
      do {
        kernel.max_threads *= in.take_integer(".maxntid", 1, 1024 / kernel.max_threads);
      } while (in.accept(","));
    }
    if (in.accept(".minnctapersm")) in.take_number(); // only a hint for the assembler
  }

  void parse_body() {
    in.expect("{");
    for (int depth = 1; depth > 0;) {
      if (in.accept("{")) {
        depth++;
        symbols.open_scope();
      } else if (in.accept("}")) {
        if (--depth > 0) symbols.close_scope();
      } else if (in.accept(".reg")) {
        parse_registers();
      } else if (in.accept(".shared")) {
        auto [name, array] = parse_shared(in, false);
        symbols.declare_shared(name, array);
      } else if (in.accept(".pragma")) {
        while (!in.accept(";")) in.take();
      } else {
        parse_statement();
      }
    }
  }

  void parse_registers() {
    unsigned bytes = parse_type(in);
    do {
      auto name = in.take();
      if (in.accept("<")) {
        symbols.declare_registers(name, in.take_integer("register count", 1, INT32_MAX), bytes);
        in.expect(">");
      } else {
        symbols.declare_register(name, bytes);
      }
    } while (in.accept(","));
    in.expect(";");
  }

  // parse_statement reads a label or an instruction.
  void parse_statement() {
    Instruction i;
    if (in.accept("@")) {
      i.guard_negated = in.accept("!");
      i.guard = parse_value().slot;
    }
    std::string name(in.take());
    i.line = in.line();
    if (i.guard == no_slot && in.accept(":")) {
      if (!labels.emplace(name, kernel.code.size()).second)
        in.fail("label " + in_quotes(name) + " is defined twice");
      return;
    }
    auto forms = instruction_set().find(name);
    if (forms == instruction_set().end()) in.fail("unknown instruction " + in_quotes(name));
    const Form &usual = forms->second.front();
    if (usual.flow == Flow::branch) branches.emplace_back(kernel.code.size(), in.take());
    std::string shape = parse_operands(i);
    auto form = std::ranges::find_if(forms->second,
                                     [&](const Form &f) { return fits_shape(shape, f.shape); });
    if (form == forms->second.end())
      in.fail("operands " + in_quotes(shape) + " of " + name + ": want " + in_quotes(usual.shape) +
              ", where r is a register and v is any value");
    i.name = forms->first.c_str();
    i.execute = form->execute;
    i.flow = form->flow;
    kernel.code.push_back(i);
  }

  // parse_operands fills in the operands, and returns their shape: see Form.
  std::string parse_operands(Instruction &i) {
    std::string shape;
    for (size_t operands = 0, addresses = 0; !in.accept(";");) {
      if (auto token = in.peek(); token == "," || token == "{" || token == "}" || token == "|") {
        shape += in.take();
        continue;
      }
      bool is_address = in.accept("[");
      if (operands == i.operands.size() || (is_address && addresses == i.offsets.size()))
        in.fail("too many operands after " + in_quotes(shape));
      Symbol value = parse_value();
      if (operands == 0) i.wide_result = value.wide;
      i.operands[operands++] = value.slot;
      if (is_address) {
        i.offsets[addresses++] =
            in.accept("+") ? in.take_integer("offset", INT32_MIN, INT32_MAX) : 0;
        in.expect("]");
      }
      shape += is_address ? "[v]" : value.writable ? "r" : "v";
    }
    return shape;
  }

  Symbol parse_value() {
    if (in.at_number()) return symbols.constant(in.take_number());
    auto name = in.take();
    auto symbol = symbols.find(name);
    if (!symbol) in.fail("operand " + in_quotes(name) + " is not declared");
    return *symbol;
  }

  Tokens &in;
  Kernel &kernel;
  Symbols symbols;
  std::map<std::string, int> labels;
  std::vector<std::pair<int, std::string>> branches; // instruction and label
};
} // namespace

Module parse_module(std::string_view text) {
  Tokens in(text);
  Module module;
  SharedArrays shared;
  while (!in.peek().empty()) {
    auto directive = in.take();
    if (directive == ".version" || directive == ".target") {
      in.take();
    } else if (directive == ".address_size") {
      in.expect("64");
    } else if (directive == ".extern") {
      in.expect(".shared");
      shared.insert(parse_shared(in, true));
    } else if (directive == ".shared") {
      shared.insert(parse_shared(in, false));
    } else if (directive == ".visible") {
      in.expect(".entry");
      auto [entry, is_new] = module.try_emplace(std::string(in.take()));
      if (!is_new) in.fail("kernel " + in_quotes(entry->first) + " is defined twice");
      KernelParser(in, entry->second, shared).parse();
    } else {
      in.fail("unknown directive " + in_quotes(directive) + ": want a kernel or shared memory");
    }
  }
  return module;
}
} // namespace emulation::ptx
