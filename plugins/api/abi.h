/*
 * The C ABI for storage engine plugins. This is a self-contained C99 header.
 *
 * A plugin exports one function, kindred_engine_plugin_entry, which returns a function table. Each
 * function has the semantics of the method with the same name in plugins/api/engine.h.
 *
 * Versions. abi_version and struct_size are always the table's first two members. Within one ABI
 * version, members, enum values and capability bits are only appended, and neither side reads
 * beyond the other's struct_size. Any other change increases abi_version, and the server refuses
 * plugins built for another version.
 *
 * Memory. Neither side frees memory that the other allocated. Bytes passed to a function or
 * callback are valid only during that call. An engine stays valid until close, and a pin until
 * release_pin.
 *
 * Errors. Functions return a status code such as KINDRED_OK, and may write a human-readable message
 * into the caller's kindred_error. C++ exceptions and longjmp must not cross the ABI in either
 * direction.
 *
 * Threads. Unless the engine sets KINDRED_CAP_THREAD_BOUND, all its functions except close may be
 * called concurrently. A plugin stays loaded until the process exits.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/* C has no alias declarations. NOLINTBEGIN(modernize-use-using) */

#define KINDRED_ENGINE_ABI_VERSION 1u

enum {
  KINDRED_OK = 0,
  KINDRED_NOT_FOUND = 1,
  KINDRED_WOULD_BLOCK = 2,
  KINDRED_IO_ERROR = 3,
  KINDRED_NO_SPACE = 4,
  KINDRED_READ_ONLY = 5,
  KINDRED_CORRUPTION = 6,
  KINDRED_NOT_SUPPORTED = 7,
  KINDRED_INVALID_ARGUMENT = 8
};

#define KINDRED_CAP_TRY_GET (UINT64_C(1) << 0)
#define KINDRED_CAP_NONBLOCKING (UINT64_C(1) << 1)
#define KINDRED_CAP_PERSISTENT (UINT64_C(1) << 2)
#define KINDRED_CAP_CAN_SYNC (UINT64_C(1) << 3)
#define KINDRED_CAP_CHECKPOINT (UINT64_C(1) << 4)
#define KINDRED_CAP_THREAD_BOUND (UINT64_C(1) << 5)

enum { KINDRED_DURABILITY_NONE = 0, KINDRED_DURABILITY_ASYNC = 1, KINDRED_DURABILITY_GROUP = 2 };

enum { KINDRED_WRITE_PUT = 0, KINDRED_WRITE_DELETE = 1 };

/* data may be NULL when size is 0. */
typedef struct kindred_bytes {
  const char* data;
  size_t size;
} kindred_bytes;

/* One operation of a batch. value is empty for a delete. */
typedef struct kindred_write {
  uint32_t kind;
  uint32_t reserved;
  kindred_bytes key;
  kindred_bytes value;
} kindred_write;

/* An error buffer owned by the server. The plugin writes at most sizeof(message) bytes,
 * including the terminating NUL. */
typedef struct kindred_error {
  uint32_t struct_size;
  char message[508];
} kindred_error;

typedef struct kindred_setting {
  const char* name;
  const char* value;
} kindred_setting;

typedef struct kindred_open_options {
  uint32_t struct_size;
  uint32_t host_layout;
  const char* dir; /* The engine's own existing directory, or empty if it is not persistent. */
  const kindred_setting* settings;
  size_t settings_count;
} kindred_open_options;

/* The result of try_get. The value is valid until the next apply or erase on the engine. If pin
 * is not NULL, release_pin(pin) also invalidates it. */
typedef struct kindred_pin {
  kindred_bytes value;
  void* pin;
} kindred_pin;

/* An opaque handle to the plugin's engine instance. */
typedef struct kindred_engine kindred_engine;

/* Receives the value of each key that is found, at most once per key. index is the key's
 * position in a multi_get, or 0 for get. */
typedef void (*kindred_value_sink)(void* context, size_t index, kindred_bytes value);
/* Returns 0 to stop the scan. */
typedef int32_t (*kindred_visitor)(void* context, kindred_bytes key, kindred_bytes value);
/* Receives one metric per call. "records", "data_bytes", "memory_bytes" and "disk_bytes"
 * correspond to EngineStats. Other names are engine-specific. */
typedef void (*kindred_stat_sink)(void* context, const char* name, uint64_t value);

typedef struct kindred_engine_plugin {
  uint32_t abi_version; /* KINDRED_ENGINE_ABI_VERSION */
  uint32_t struct_size; /* sizeof(kindred_engine_plugin) as the plugin was compiled */
  const char* name;     /* a-z, 0-9, '-' and '_' */
  uint32_t format_version;
  uint32_t reserved;
  uint64_t capabilities;

  /* These functions are mandatory. A successful open sets *engine, and the server later calls
   * close exactly once. */
  int32_t (*open)(const kindred_open_options* options, kindred_engine** engine,
                  kindred_error* error);
  int32_t (*close)(kindred_engine* engine, kindred_error* error);
  int32_t (*get)(kindred_engine* engine, kindred_bytes key, kindred_value_sink sink, void* context,
                 kindred_error* error);
  int32_t (*apply)(kindred_engine* engine, const kindred_write* writes, size_t count,
                   int32_t durability, kindred_error* error);
  int32_t (*scan)(kindred_engine* engine, kindred_bytes begin, kindred_bytes end,
                  kindred_visitor visitor, void* context, kindred_error* error);
  int32_t (*erase)(kindred_engine* engine, kindred_bytes begin, kindred_bytes end,
                   kindred_error* error);

  /* Mandatory with KINDRED_CAP_TRY_GET, else may be NULL. try_get returns KINDRED_OK,
   * KINDRED_NOT_FOUND or KINDRED_WOULD_BLOCK. */
  int32_t (*try_get)(kindred_engine* engine, kindred_bytes key, kindred_pin* pin);
  void (*release_pin)(kindred_engine* engine, void* pin);

  /* Mandatory with KINDRED_CAP_CHECKPOINT, else may be NULL. */
  int32_t (*checkpoint)(kindred_engine* engine, const char* dir, kindred_error* error);

  /* These functions are optional and may be NULL. If multi_get returns an error, all its results
   * are discarded. */
  void (*prefetch)(kindred_engine* engine, kindred_bytes key);
  int32_t (*multi_get)(kindred_engine* engine, const kindred_bytes* keys, size_t count,
                       kindred_value_sink sink, void* context, kindred_error* error);
  void (*stats)(kindred_engine* engine, kindred_stat_sink sink, void* context);
} kindred_engine_plugin;

#if defined(__GNUC__)
#define KINDRED_PLUGIN_EXPORT __attribute__((visibility("default")))
#else
#define KINDRED_PLUGIN_EXPORT
#endif

/* The entry point that a plugin must define. The table must stay valid until the process exits. */
#define KINDRED_ENGINE_PLUGIN_SYMBOL "kindred_engine_plugin_entry"
KINDRED_PLUGIN_EXPORT const kindred_engine_plugin* kindred_engine_plugin_entry(void);

/* NOLINTEND(modernize-use-using) */

#ifdef __cplusplus
}
#endif
