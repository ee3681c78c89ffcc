find_package(OpenSSL 3.0 REQUIRED COMPONENTS SSL)

# TLS over server/io's connections; no sockets of its own.
kindred_room(kindred_tls
  COLD tls_connection.cc tls_context.cc
  DEPENDS kindred_io OpenSSL::SSL)
