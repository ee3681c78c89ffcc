# Codecs for DUMP payloads and RDB files. liblzf has no pkg-config or CMake package file.
find_library(KINDRED_LZF lzf REQUIRED)
kindred_room(kindred_rdb
  WARM crc64.cc
  COLD fields.cc file_reader.cc functions.cc packed.cc payload.cc stream_reader.cc stream_writer.cc value_reader.cc
       value_type.cc value_writer.cc
  DEPENDS kindred_record kindred_resp kindred_types ${KINDRED_LZF})
