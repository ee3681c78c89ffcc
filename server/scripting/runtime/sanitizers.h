#pragma once

// These macros are true if the build uses that sanitizer. GCC and Clang announce it differently.

#ifdef __has_feature
#define KINDRED_HAS_FEATURE(name) __has_feature(name)
#else
#define KINDRED_HAS_FEATURE(name) 0
#endif

#if defined(__SANITIZE_ADDRESS__) || KINDRED_HAS_FEATURE(address_sanitizer)
#define KINDRED_ADDRESS_SANITIZER true
#else
#define KINDRED_ADDRESS_SANITIZER false
#endif

#if defined(__SANITIZE_THREAD__) || KINDRED_HAS_FEATURE(thread_sanitizer)
#define KINDRED_THREAD_SANITIZER true
#else
#define KINDRED_THREAD_SANITIZER false
#endif
