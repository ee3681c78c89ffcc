find_package(OpenSSL 3.0 REQUIRED COMPONENTS Crypto)

kindred_room(kindred_hmac
  COLD hmac.cc
  DEPENDS OpenSSL::Crypto)
