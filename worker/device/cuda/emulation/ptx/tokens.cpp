#include "tokens.h"

#include <algorithm>
#include <charconv>

namespace emulation::ptx {
static bool is_digit(char c) { return c >= '0' && c <= '9'; }

static bool is_in_word(char c) {
  return is_digit(c) || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '.' || c == '_' ||
         c == '%' || c == '$';
}

void Tokens::skip_blanks() {
  while (!rest.empty()) {
    if (rest.starts_with("//")) {
      rest.remove_prefix(std::min(rest.find('\n'), rest.size()));
    } else if (rest[0] == ' ' || rest[0] == '\t' || rest[0] == '\r' || rest[0] == '\n') {
      next_line += rest[0] == '\n';
      rest.remove_prefix(1);
    } else {
      return;
    }
  }
}

void Tokens::advance() {
  taken_line = next_line;
  skip_blanks();
  size_t length = 0;
  while (length < rest.size()) {
    if (is_in_word(rest[length])) length++;
    else if (rest.substr(length).starts_with("::")) length += 2; // as in ld.shared::cta
    else break;
  }
  next = rest.substr(0, std::max<size_t>(length, 1));
  rest.remove_prefix(next.size());
}

std::string_view Tokens::take() {
  if (next.empty()) fail("the text ends within a statement");
  auto token = next;
  advance();
  return token;
}

bool Tokens::accept(std::string_view token) {
  if (next != token) return false;
  advance();
  return true;
}

void Tokens::expect(std::string_view token) {
  if (auto found = take(); found != token)
    fail("found " + in_quotes(found) + ": want " + in_quotes(token));
}

bool Tokens::at_number() const { return !next.empty() && (is_digit(next[0]) || next == "-"); }

uint64_t Tokens::take_number() {
  bool negative = accept("-");
  std::string_view token = take(), digits = token;
  bool is_float = (token.starts_with("0f") && token.size() == 10) ||
                  (token.starts_with("0d") && token.size() == 18);
  int base = token[0] == '0' ? 8 : 10;
  if (token.starts_with("0x") || (is_float && !negative)) {
    base = 16;
    digits.remove_prefix(2);
  }
  if (digits.ends_with('U')) digits.remove_suffix(1);
  uint64_t value = 0;
  auto [end, error] = std::from_chars(digits.begin(), digits.end(), value, base);
  if (error != std::errc() || end != digits.end())
    fail("number " + in_quotes(token) + ": want a 64-bit integer, or a float in hexadecimal");
  return negative ? -value : value;
}

int64_t Tokens::take_integer(const char *what, int64_t least, int64_t most) {
  auto value = static_cast<int64_t>(take_number());
  if (value < least || value > most)
    fail(std::string(what) + " " + std::to_string(value) + ": want " + std::to_string(least) +
         " to " + std::to_string(most));
  return value;
}

void Tokens::fail(const std::string &message) const {
  throw Error("line " + std::to_string(taken_line) + ": " + message);
}
} // namespace emulation::ptx
