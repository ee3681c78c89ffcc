/*
 * The C ABI for conflict resolver plugins. This C99 header depends only on abi.h.
 *
 * A plugin exports one function, kindred_resolver_plugin_entry, which returns a function table. The
 * rules in abi.h for versions, memory and errors apply. The same shared object may also export a
 * storage engine.
 *
 * Threads. resolve must be thread-safe, and must not block because it runs on event loops.
 */
#pragma once

#include "plugins/api/abi.h"

#ifdef __cplusplus
extern "C" {
#endif

/* C has no alias declarations. NOLINTBEGIN(modernize-use-using) */

#define KINDRED_RESOLVER_ABI_VERSION 1u

/* Copies the resolved value. A successful resolve must call this exactly once. */
typedef void (*kindred_result_sink)(void* context, kindred_bytes resolved);

typedef struct kindred_resolver_plugin {
  uint32_t abi_version; /* KINDRED_RESOLVER_ABI_VERSION */
  uint32_t struct_size; /* sizeof(kindred_resolver_plugin) as the plugin was compiled */
  const char* name;     /* a-z, 0-9, '-' and '_'; must not be a built-in name */

  /* This function is mandatory. It merges at least two distinct values, given in byte order,
   * into one. See plugins/api/resolver.h for the requirements on the result. */
  int32_t (*resolve)(kindred_bytes key, const kindred_bytes* values, size_t count,
                     kindred_result_sink sink, void* context, kindred_error* error);
} kindred_resolver_plugin;

/* The entry point that a plugin must define. The table must stay valid until the process exits. */
#define KINDRED_RESOLVER_PLUGIN_SYMBOL "kindred_resolver_plugin_entry"
KINDRED_PLUGIN_EXPORT const kindred_resolver_plugin* kindred_resolver_plugin_entry(void);

/* NOLINTEND(modernize-use-using) */

#ifdef __cplusplus
}
#endif
