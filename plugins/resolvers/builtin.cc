#include "plugins/resolvers/builtin.h"

#include <algorithm>
#include <boost/algorithm/string/join.hpp>
#include <charconv>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>
#include <utility>
#include <vector>

namespace kindred::plugins::resolvers {
namespace {

using Json = nlohmann::json;

// Nesting is limited because each level copies its contents.
constexpr std::size_t kDepthMax = 64;

// A SAX handler that builds the canonical text of each array element.
class ArrayReader {
 public:
  explicit ArrayReader(std::vector<std::string>* elements) : elements_(elements) {}

  bool null() { return add("null"); }
  bool boolean(bool value) { return add(value ? "true" : "false"); }
  bool number_integer(Json::number_integer_t value) { return add(std::to_string(value)); }
  bool number_unsigned(Json::number_unsigned_t value) { return add(std::to_string(value)); }
  bool number_float(Json::number_float_t /*value*/, const std::string& text) { return add(text); }
  bool string(std::string& value) { return add(Json(std::move(value)).dump()); }
  // Binary values never occur in JSON text.
  bool binary(Json::binary_t& /*value*/) { return false; }

  bool start_object(std::size_t /*size*/) { return open(true); }
  bool key(std::string& name) {
    open_.back().name = Json(std::move(name)).dump();
    return true;
  }
  bool end_object() {
    std::string text = "{";
    for (const auto& [name, value] : open_.back().members) {
      text.append(text.size() > 1 ? "," : "").append(name).append(":").append(value);
    }
    return close(text + "}");
  }

  bool start_array(std::size_t /*size*/) { return open(false); }
  bool end_array() {
    if (open_.size() == 1) {
      *elements_ = std::move(open_.back().elements);
      open_.clear();
      return true;
    }
    return close(std::string("[").append(boost::algorithm::join(open_.back().elements, ",")) + "]");
  }

  bool parse_error(std::size_t /*position*/, const std::string& /*token*/,
                   const nlohmann::detail::exception& /*error*/) {
    return false;
  }

 private:
  struct Open {
    bool is_object = false;
    std::string name;  // The name of the object member being parsed.
    std::map<std::string, std::string> members;
    std::vector<std::string> elements;
  };

  // Starts an object or array. The outermost value must be an array.
  bool open(bool is_object) {
    if ((open_.empty() && is_object) || open_.size() == kDepthMax) {
      return false;
    }
    open_.push_back({is_object, {}, {}, {}});
    return true;
  }

  bool close(std::string text) {
    open_.pop_back();
    return add(std::move(text));
  }

  bool add(std::string text) {
    if (open_.empty()) {
      return false;
    }
    Open& parent = open_.back();
    if (parent.is_object) {
      parent.members[parent.name] = std::move(text);
    } else {
      parent.elements.push_back(std::move(text));
    }
    return true;
  }

  std::vector<std::string>* elements_;
  std::vector<Open> open_;
};

// Returns each element as compact JSON. Object members are sorted by name, the last duplicate wins,
// string escapes are normalized, and numbers keep all their digits. Returns false if `text` is not
// a JSON array or is nested more than 64 levels deep.
bool read_json_array(std::string_view text, std::vector<std::string>* elements) {
  const std::size_t begin = text.find_first_not_of(" \t\r\n");
  if (begin == std::string_view::npos || text[begin] != '[') {
    return false;
  }
  ArrayReader reader(elements);
  return Json::sax_parse(text.begin(), text.end(), &reader);
}

// Returns false if any non-empty value is not a JSON array.
bool union_of_arrays(std::span<const std::string_view> values, std::string* resolved) {
  std::set<std::string> all;
  for (const std::string_view value : values) {
    std::vector<std::string> elements;
    if (value.empty()) {
      continue;
    }
    if (!read_json_array(value, &elements)) {
      return false;
    }
    for (std::string& element : elements) {
      all.insert(std::move(element));
    }
  }
  *resolved = std::string("[").append(boost::algorithm::join(all, ",")).append("]");
  return true;
}

void union_of_lines(std::span<const std::string_view> values, std::string* resolved) {
  std::set<std::string_view> all;
  bool ends_in_break = false;
  for (std::string_view value : values) {
    ends_in_break |= value.ends_with('\n');
    while (!value.empty()) {
      const std::size_t end = std::min(value.find('\n'), value.size());
      all.insert(value.substr(0, end));
      value.remove_prefix(std::min(end + 1, value.size()));
    }
  }
  resolved->clear();
  for (const std::string_view line : all) {
    resolved->append(line).push_back('\n');
  }
  if (!ends_in_break && !resolved->empty()) {
    resolved->pop_back();
  }
}

// The resolver for values that represent sets. If all values are JSON arrays, the result is an
// array of their distinct elements, sorted by canonical text. Otherwise it contains their distinct
// lines in byte order, with a trailing newline if any value had one. Empty values are ignored.
class UnionResolver final : public Resolver {
 public:
  Status resolve(std::string_view /*key*/, std::span<const std::string_view> values,
                 std::string* resolved) const override {
    if (std::ranges::all_of(values, [](std::string_view value) { return value.empty(); })) {
      resolved->clear();
    } else if (!union_of_arrays(values, resolved)) {
      union_of_lines(values, resolved);
    }
    return Status();
  }
};

enum class Extreme : std::uint8_t { kMax, kMin };

// Parses a finite number. It uses long double, which represents every 64-bit integer exactly.
std::optional<long double> number_of(std::string_view text) {
  long double number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  const bool is_all_read = error == std::errc() && end == text.data() + text.size();
  return is_all_read && std::isfinite(number) ? std::optional(number) : std::nullopt;
}

struct Candidate {
  std::string_view value;
  std::optional<long double> number;
};

// Returns true if the resolver prefers `a` to `b`.
bool beats(const Candidate& a, const Candidate& b, Extreme extreme) {
  if (a.number.has_value() != b.number.has_value()) {
    return a.number.has_value();
  }
  if (a.number && *a.number != *b.number) {
    return extreme == Extreme::kMax ? *a.number > *b.number : *a.number < *b.number;
  }
  return extreme == Extreme::kMax ? a.value > b.value : a.value < b.value;
}

// Picks the largest or smallest number. Numbers always win over non-numeric values. Equal numbers
// and non-numeric values are compared bytewise.
class ExtremeResolver final : public Resolver {
 public:
  explicit ExtremeResolver(Extreme extreme) : extreme_(extreme) {}

  Status resolve(std::string_view /*key*/, std::span<const std::string_view> values,
                 std::string* resolved) const override {
    if (values.empty()) {
      return Status(StatusCode::kInvalidArgument, "no values");
    }
    Candidate best{values.front(), number_of(values.front())};
    for (const std::string_view value : values.subspan(1)) {
      const Candidate other{value, number_of(value)};
      if (beats(other, best, extreme_)) {
        best = other;
      }
    }
    *resolved = best.value;
    return Status();
  }

 private:
  Extreme extreme_;
};

}  // namespace

Status register_builtin_resolvers(ResolverRegistry* registry) {
  std::pair<const char*, std::shared_ptr<const Resolver>> built_in[] = {
      {"union", std::make_shared<UnionResolver>()},
      {"max", std::make_shared<ExtremeResolver>(Extreme::kMax)},
      {"min", std::make_shared<ExtremeResolver>(Extreme::kMin)}};
  for (auto& [name, resolver] : built_in) {
    Status status = registry->register_resolver(name, std::move(resolver));
    if (!status.ok()) {
      return status;
    }
  }
  return Status();
}

}  // namespace kindred::plugins::resolvers
