find_package(OpenSSL 3.0 REQUIRED COMPONENTS SSL)

# TLS on top of the TCP connections of server/io.
kindred_room(kindred_tls
  COLD tls_connection.cc tls_context.cc
  DEPENDS kindred_io OpenSSL::SSL)
