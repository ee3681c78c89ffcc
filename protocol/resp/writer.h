#pragma once

#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <string_view>

namespace kindred::resp {

// A growable, move-only byte buffer that does not zero-fill new space.
class ReplyBuffer {
 public:
  size_t size() const { return size_; }
  bool empty() const { return size_ == 0; }
  size_t capacity_bytes() const { return capacity_; }
  // Returns the contents. The view is valid until the buffer is next changed.
  std::string_view view() const { return {bytes_.get(), size_}; }

  // Returns space for `size` more bytes. Call commit() after writing them.
  char* prepare(size_t size) {
    if (capacity_ - size_ < size) [[unlikely]] {
      grow(size);
    }
    return bytes_.get() + size_;
  }
  void commit(size_t size) { size_ += size; }

  void append(std::string_view bytes) {
    if (!bytes.empty()) {
      std::memcpy(prepare(bytes.size()), bytes.data(), bytes.size());
      commit(bytes.size());
    }
  }

  // Discards all but the first `size` bytes.
  void truncate(size_t size) { size_ = size < size_ ? size : size_; }
  void clear() { size_ = 0; }
  // Empties the buffer and frees its memory if that is more than `retain_bytes`.
  void reset(size_t retain_bytes);

 private:
  void grow(size_t size);

  std::unique_ptr<char[]> bytes_;
  size_t size_ = 0;
  size_t capacity_ = 0;
};

enum class RespVersion : uint8_t { kResp2 = 2, kResp3 = 3 };

// A hook that sends large parts of a reply directly from their own memory, without copying them
// into the reply buffer.
class LargeBulkSender {
 public:
  virtual ~LargeBulkSender() = default;
  // Offers bytes that belong at the current end of the buffer. If it returns false, the writer
  // copies them as usual. The buffer always gets other bytes of the same reply before and after
  // them.
  [[nodiscard]] virtual bool take_bulk(std::string_view bytes) = 0;
};

// Appends replies to one contiguous buffer, so that a pipeline's replies go out in one send. For
// RESP2 clients, RESP3 types are converted as Redis converts them. Not thread-safe.
// Source: https://redis.io/docs/reference/protocol-spec/.
class ReplyWriter {
 public:
  explicit ReplyWriter(RespVersion version = RespVersion::kResp2) : version_(version) {}

  RespVersion version() const { return version_; }
  void set_version(RespVersion version) { version_ = version; }

  // `sender` must outlive the writer.
  void set_large_sender(LargeBulkSender* sender) { large_sender_ = sender; }

  // Returns the output buffer, which the caller may send, clear, truncate or swap.
  ReplyBuffer& buffer() { return buffer_; }
  const ReplyBuffer& buffer() const { return buffer_; }
  std::string_view view() const { return buffer_.view(); }
  size_t size() const { return buffer_.size(); }

  // Writes a simple string. `text` must not contain CR or LF.
  void simple_string(std::string_view text);
  void ok() { buffer_.append("+OK\r\n"); }
  // Writes an error reply. `text` starts with the error code, such as "ERR", without the leading
  // '-'. CR and LF are replaced by spaces.
  void error(std::string_view text);
  void integer(int64_t value);
  void bulk(std::string_view bytes);
  void null();
  // Writes a null array, which is *-1 in RESP2.
  void null_array();
  void boolean(bool value);
  // Writes a double, which is a bulk string in RESP2.
  void number(double value);
  // Writes a verbatim string, which is a bulk string in RESP2. `format` is "txt" or "mkd".
  void verbatim(std::string_view format, std::string_view text);

  // These methods write aggregate headers. The caller then writes `size` elements, or `size` pairs
  // for a map.
  void array(size_t size) { header('*', size); }
  void set(size_t size) { header(is_resp3() ? '~' : '*', size); }
  void map(size_t size) { header(is_resp3() ? '%' : '*', is_resp3() ? size : 2 * size); }
  void push(size_t size) { header(is_resp3() ? '>' : '*', size); }

  // Appends replies that are already encoded.
  void raw(std::string_view bytes);
  // Appends an inner part of a reply, without copying it if the LargeBulkSender accepts it. The
  // caller must write other bytes of the reply before and after it.
  void splice(std::string_view bytes);

 private:
  bool is_resp3() const { return version_ == RespVersion::kResp3; }
  void header(char type, size_t value);

  ReplyBuffer buffer_;
  LargeBulkSender* large_sender_ = nullptr;
  RespVersion version_;
};

}  // namespace kindred::resp
