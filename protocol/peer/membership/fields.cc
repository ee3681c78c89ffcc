#include "protocol/peer/membership/fields.h"

namespace kindred::peer::membership_codec {

void FieldWriter::required_config(const std::shared_ptr<const membership::ClusterConfig>& config) {
  std::string encoded;
  record::encode_cluster(*config, &encoded);
  bytes_.sized(encoded);
}

void FieldWriter::optional_config(const std::shared_ptr<const membership::ClusterConfig>& config) {
  bytes_.boolean(config != nullptr);
  if (config != nullptr) {
    required_config(config);
  }
}

void FieldReader::required_config(std::shared_ptr<const membership::ClusterConfig>& config) {
  const std::string_view encoded = bytes_.sized();
  if (!bytes_.ok()) {
    return;
  }
  auto read = std::make_shared<membership::ClusterConfig>();
  config_status_ = record::decode_cluster(encoded, read.get());
  if (config_status_ != record::ClusterBytes::kValid || !membership::is_valid(*read)) {
    bytes_.fail();
    return;
  }
  config = std::move(read);
}

void FieldReader::optional_config(std::shared_ptr<const membership::ClusterConfig>& config) {
  if (bytes_.boolean()) {
    required_config(config);
  }
}

void FieldReader::field(std::string& text) {
  const std::string_view bytes = bytes_.sized();
  if (bytes.size() > membership::kNameBytesMax) {
    bytes_.fail();
    return;
  }
  text.assign(bytes);
}

}  // namespace kindred::peer::membership_codec
