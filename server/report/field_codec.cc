#include "server/report/field_codec.h"

#include "protocol/peer/control/peer_messages.h"

namespace kindred::report {

// Only the range from the first to the last occupied bucket is written.
void FieldWriter::write(const Traffic& traffic) {
  size_t begin = 0;
  size_t end = Traffic::kBuckets;
  while (end > 0 && traffic.latencies[end - 1] == 0) {
    --end;
  }
  while (begin < end && traffic.latencies[begin] == 0) {
    ++begin;
  }
  (*this)(traffic.requests, traffic.errors, traffic.failures, begin, end);
  for (size_t i = begin; i < end; ++i) {
    writer_.varint(traffic.latencies[i]);
  }
}

void FieldReader::read(Traffic& traffic) {
  size_t begin = 0;
  size_t end = 0;
  (*this)(traffic.requests, traffic.errors, traffic.failures, begin, end);
  if (begin > end || end > Traffic::kBuckets) {
    return reader_.fail();
  }
  for (size_t i = begin; i < end; ++i) {
    traffic.latencies[i] = reader_.varint();
  }
}

void FieldWriter::write(const health::Report& condition) {
  writer_.sized(peer::encode_control(health::HealthMessage{.report = condition}));
}

void FieldReader::read(health::Report& condition) {
  peer::ControlMessage message;
  if (!peer::decode_control(reader_.sized(), &message) ||
      !std::holds_alternative<health::HealthMessage>(message)) {
    return reader_.fail();
  }
  condition = std::move(std::get<health::HealthMessage>(message).report);
}

}  // namespace kindred::report
