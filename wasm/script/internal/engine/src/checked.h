#ifndef CHECKED_H
#define CHECKED_H

#include <stdlib.h>

/* A failed allocation traps, so that the host replaces the instance and a script cannot catch it. */
static inline void *checked(void *allocated) {
    if (!allocated)
        __builtin_trap();
    return allocated;
}

#endif
