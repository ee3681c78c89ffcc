#pragma once

#include <boost/intrusive/set_hook.hpp>
#include <boost/intrusive/unordered_set_hook.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>

namespace kindred::plugins::memory {

using UncheckedLinks = boost::intrusive::link_mode<boost::intrusive::normal_link>;

// A key and its value in one allocation: this header, the key, and then either the value's bytes or
// a pointer to a buffer shared with the server. The base classes link it into a RecordIndex.
class Record
    : public boost::intrusive::set_base_hook<UncheckedLinks, boost::intrusive::optimize_size<true>>,
      public boost::intrusive::unordered_set_base_hook<UncheckedLinks> {
 public:
  struct Deleter {
    void operator()(Record* record) const noexcept;
  };
  using Ptr = std::unique_ptr<Record, Deleter>;

  // Creates a record, or throws std::bad_alloc. The value is copied unless `value_owner` is set, in
  // which case that pointer keeps the value's bytes alive.
  static Ptr make(std::string_view key, std::string_view value,
                  const std::shared_ptr<const void>& value_owner = nullptr);
  static std::uint32_t hash_of(std::string_view key);

  Record(const Record&) = delete;
  Record& operator=(const Record&) = delete;

  std::uint32_t hash() const { return hash_; }
  std::string_view key() const { return {payload(), key_size_}; }
  std::string_view value() const {
    return {is_shared_ ? shared_value()->get() : payload() + key_size_, value_size_};
  }
  std::size_t data_bytes() const { return std::size_t{key_size_} + value_size_; }
  // Replaces the value if the new one needs an allocation of the same size, and returns whether it
  // did. `value` may point into this record.
  bool overwrite(std::string_view value);

 private:
  using SharedValue = std::shared_ptr<const char>;

  Record() = default;
  char* payload() const {
    return reinterpret_cast<char*>(const_cast<Record*>(this)) + sizeof(Record);
  }
  SharedValue* shared_value() const;

  std::uint32_t hash_ = 0;
  std::uint32_t key_size_ = 0;
  std::uint32_t value_size_ = 0;
  bool is_shared_ = false;
};

}  // namespace kindred::plugins::memory
