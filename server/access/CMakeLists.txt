find_package(OpenSSL 3.0 REQUIRED COMPONENTS Crypto)

# ACL users and permissions. This module does not depend on sockets or sessions.
kindred_room(kindred_access
  WARM rate_meter.cc selector.cc user.cc
  COLD access_log.cc password.cc users.cc
  DEPENDS kindred_command kindred_hmac kindred_resp OpenSSL::Crypto)
