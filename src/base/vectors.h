/* RF_WIDE_VECTORS before a function whose loops the compiler turns into vector instructions: the program gets a second copy for
 * processors with AVX2, and chooses one when it starts. The choice needs the GNU C library, and would run before a sanitizer is ready. */
#ifndef RF_BASE_VECTORS_H
#define RF_BASE_VECTORS_H

#include <stdint.h> /* defines __GLIBC__ */

#if defined(__x86_64__) && defined(__GLIBC__) && !defined(__clang__) &&                            \
    !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__)
#define RF_WIDE_VECTORS __attribute__((target_clones("avx2", "default")))
#else
#define RF_WIDE_VECTORS
#endif

#endif
