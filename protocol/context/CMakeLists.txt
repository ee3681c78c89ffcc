find_package(OpenSSL 3.0 REQUIRED COMPONENTS Crypto)

kindred_room(kindred_context
  WARM base64url.cc context_codec.cc
  DEPENDS kindred_hmac kindred_record kindred_causal OpenSSL::Crypto)
