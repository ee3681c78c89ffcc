#include "protocol/resp/reply_parser.h"

#include <algorithm>
#include <cmath>
#include <optional>
#include <utility>

#include "protocol/resp/number.h"

namespace kindred::resp {

namespace {

constexpr size_t kMaxDepth = 64;

// The first bytes of the types, and the types that they stand for.
constexpr std::string_view kReplyMarks = "$:*+-_,#%~>=(";
constexpr ReplyType kMarkedTypes[] = {
    ReplyType::kBulk,     ReplyType::kInteger, ReplyType::kArray,  ReplyType::kSimpleString,
    ReplyType::kError,    ReplyType::kNull,    ReplyType::kDouble, ReplyType::kBoolean,
    ReplyType::kMap,      ReplyType::kSet,     ReplyType::kPush,   ReplyType::kVerbatim,
    ReplyType::kBigNumber};

ReplyStatus status_if(bool is_valid) {
  return is_valid ? ReplyStatus::kReply : ReplyStatus::kError;
}

// Takes the bytes of a bulk or verbatim string, whose length is in `element->text`.
ReplyStatus take_string(std::string_view* rest, ReplyElement* element) {
  constexpr size_t kFormatBytes = 3;  // A colon follows the format.
  const int64_t length = parse_int64(std::exchange(element->text, {})).value_or(-2);
  if (length < 0 || length > INT64_MAX - 2) {
    const bool is_bulk = std::exchange(element->type, ReplyType::kNull) == ReplyType::kBulk;
    return status_if(is_bulk && length == -1);
  }
  const auto bytes = static_cast<size_t>(length);
  if (rest->size() < bytes + 2) {
    return ReplyStatus::kNeedMore;
  }
  const size_t prefix = element->type == ReplyType::kVerbatim ? kFormatBytes + 1 : 0;
  if (bytes < prefix || rest->substr(bytes, 2) != "\r\n") {
    return ReplyStatus::kError;
  }
  element->format = rest->substr(0, std::min(prefix, kFormatBytes));
  element->text = rest->substr(prefix, bytes - prefix);
  rest->remove_prefix(bytes + 2);
  return ReplyStatus::kReply;
}

// Interprets the line in `element->text`, and takes what follows it from `rest`.
ReplyStatus take_contents(std::string_view* rest, ReplyElement* element) {
  const std::string_view line = element->text;
  switch (element->type) {
    case ReplyType::kBulk:
    case ReplyType::kVerbatim:
      return take_string(rest, element);
    case ReplyType::kBoolean:
      element->integer = line == "t" ? 1 : 0;
      return status_if(line == "t" || line == "f");
    case ReplyType::kInteger: {
      const std::optional<int64_t> value = parse_int64(line);
      element->integer = value.value_or(0);
      return status_if(value.has_value());
    }
    case ReplyType::kDouble: {
      const std::optional<double> value =
          line == "nan" || line == "-nan" ? std::nan("") : parse_double(line);
      element->number = value.value_or(0);
      return status_if(value.has_value());
    }
    case ReplyType::kArray:
    case ReplyType::kMap:
    case ReplyType::kSet:
    case ReplyType::kPush: {
      const int64_t count = parse_int64(std::exchange(element->text, {})).value_or(-2);
      if (element->type == ReplyType::kArray && count == -1) {
        element->type = ReplyType::kNullArray;
        return ReplyStatus::kReply;
      }
      element->children = static_cast<size_t>(count) * (element->type == ReplyType::kMap ? 2 : 1);
      return status_if(count >= 0 && count <= INT32_MAX);
    }
    default:
      return ReplyStatus::kReply;
  }
}

}  // namespace

ReplyStatus take_reply_element(std::string_view* input, ReplyElement* element) {
  const size_t line_end = input->find("\r\n");
  if (line_end == std::string_view::npos) {
    return ReplyStatus::kNeedMore;
  }
  const size_t mark = kReplyMarks.find(input->front());
  if (mark == std::string_view::npos) {
    return ReplyStatus::kError;
  }
  *element = {.type = kMarkedTypes[mark], .text = input->substr(1, line_end - 1)};
  std::string_view rest = input->substr(line_end + 2);
  const ReplyStatus status = take_contents(&rest, element);
  if (status == ReplyStatus::kReply) {
    *input = rest;
  }
  return status;
}

const Reply* Reply::find(std::string_view key) const {
  for (size_t i = 0; i + 1 < elements.size(); i += 2) {
    if (elements[i].text == key) {
      return &elements[i + 1];
    }
  }
  return nullptr;
}

void ReplyParser::feed(std::string_view bytes) {
  if (pos_ > buffer_.size() / 2) {
    buffer_.erase(0, pos_);
    pos_ = 0;
  }
  buffer_.append(bytes);
}

ReplyStatus ReplyParser::next(Reply& reply) {
  while (!failed_) {
    std::string_view rest = std::string_view(buffer_).substr(pos_);
    ReplyElement read;
    const ReplyStatus status = take_reply_element(&rest, &read);
    if (status == ReplyStatus::kNeedMore) {
      return status;
    }
    pos_ = buffer_.size() - rest.size();
    Reply element{read.type, std::string(read.text), read.integer, read.number, {}};
    if (status == ReplyStatus::kError || (read.children > 0 && open_.size() == kMaxDepth)) {
      failed_ = true;
    } else if (read.children > 0) {
      open_.push_back({std::move(element), read.children});
    } else if (close(element)) {
      reply = std::move(element);
      return ReplyStatus::kReply;
    }
  }
  return ReplyStatus::kError;
}

bool ReplyParser::close(Reply& reply) {
  while (!open_.empty()) {
    Open& parent = open_.back();
    parent.reply.elements.push_back(std::move(reply));
    if (--parent.missing > 0) {
      return false;
    }
    reply = std::move(parent.reply);
    open_.pop_back();
  }
  return true;
}

}  // namespace kindred::resp
