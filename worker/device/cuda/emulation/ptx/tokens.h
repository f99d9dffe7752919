// Splits PTX into words and punctuation, and skips comments.
#pragma once
#include "ptx.h"

namespace emulation::ptx {
class Tokens {
public:
  explicit Tokens(std::string_view text) : rest(text) { advance(); }

  // peek returns the next token without consuming it. It is empty at the end of the text.
  std::string_view peek() const { return next; }
  std::string_view take();
  // accept consumes the next token if it is the given one, and expect fails if it is not.
  bool accept(std::string_view token);
  void expect(std::string_view token);

  bool at_number() const;
  // take_number returns the bits of an integer, or of a float written as 0f... or 0d...
  uint64_t take_number();
  int64_t take_integer(const char *what, int64_t least, int64_t most);

  int line() const { return taken_line; }
  [[noreturn]] void fail(const std::string &message) const;

private:
  void skip_blanks();
  void advance();

  std::string_view rest, next;
  int next_line = 1, taken_line = 1;
};

inline std::string in_quotes(std::string_view token) { return '"' + std::string(token) + '"'; }
} // namespace emulation::ptx
