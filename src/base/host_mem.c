#include "base/mem.h"

#include <stdlib.h>

static _Thread_local uint64_t allocations;

void *rf_mem_alloc(size_t size)
{
    allocations++;
    return calloc(1, size);
}

void *rf_mem_realloc(void *ptr, size_t size)
{
    allocations++;
    return realloc(ptr, size);
}

void rf_mem_free(void *ptr)
{
    free(ptr);
}

uint64_t rf_mem_allocations(void)
{
    return allocations;
}
