/*
 * Makes the extension's palloc() calls visible to AddressSanitizer, which knows only malloc(). The linker's option
 * --wrap sends them here.
 *
 * A memory context cuts small chunks from shared blocks, where an overflow or a use after pfree() goes unnoticed. A
 * large chunk gets a malloc() of its own. So each small request is padded to that size, and the padding is poisoned.
 */
#include "postgres.h"

#include <sanitizer/asan_interface.h>

#include "utils/memutils.h"

static void *
allocate(MemoryContext context, Size size, int flags)
{
	Size		padded = size;
	char	   *chunk;

	/* A server with assertions overwrites freed chunks, and would run into the padding. */
#ifndef CLOBBER_FREED_MEMORY
	if (IsA(context, AllocSetContext))
		padded = Max(size, ALLOCSET_SEPARATE_THRESHOLD + MAXIMUM_ALIGNOF);
#endif
	chunk = MemoryContextAllocExtended(context, padded, flags);
	if (chunk != NULL)
		ASAN_POISON_MEMORY_REGION(chunk + size, padded - size);
	return chunk;
}

void *
__wrap_palloc(Size size)
{
	return allocate(CurrentMemoryContext, size, 0);
}

void *
__wrap_palloc0(Size size)
{
	return allocate(CurrentMemoryContext, size, MCXT_ALLOC_ZERO);
}

void *
__wrap_palloc_extended(Size size, int flags)
{
	return allocate(CurrentMemoryContext, size, flags);
}

void *
__wrap_MemoryContextAlloc(MemoryContext context, Size size)
{
	return allocate(context, size, 0);
}

void *
__wrap_MemoryContextAllocZero(MemoryContext context, Size size)
{
	return allocate(context, size, MCXT_ALLOC_ZERO);
}
