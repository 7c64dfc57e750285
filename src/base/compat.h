/*
 * compat.h
 *		One source for PostgreSQL 15 to 19.
 *
 * The rest of the tree is written for the newest API; this file makes older
 * releases look like it. It is the only place that may ask for
 * PG_VERSION_NUM, and every block says what changed and when.
 *
 * Include it after postgres.h and before other PostgreSQL headers.
 */
#ifndef FED_BASE_COMPAT_H
#define FED_BASE_COMPAT_H

#if PG_VERSION_NUM < 150000
#error "federated needs PostgreSQL 15 or newer"
#endif

#include <fcntl.h>

#include "access/genam.h"
#include "access/heapam.h"
#include "catalog/pg_database.h"
#include "executor/executor.h"
#include "storage/bufmgr.h"
#include "storage/fd.h"
#include "storage/latch.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/relcache.h"
#include "utils/wait_event.h"

/* 16: varlena macros moved out of postgres.h */
#if PG_VERSION_NUM >= 160000
#include "varatt.h"
#endif

/* 16: one ownership check for every object class */
static inline bool
fed_owns_database(Oid database, Oid role)
{
#if PG_VERSION_NUM >= 160000
	return object_ownercheck(DatabaseRelationId, database, role);
#else
	return pg_database_ownercheck(database, role);
#endif
}

/* 16: indexes that summarize blocks may be updated alone; 19: flags instead of booleans */
static inline void
fed_insert_into_indexes(ResultRelInfo *table, TupleTableSlot *row, EState *executor)
{
#if PG_VERSION_NUM >= 190000
	ExecInsertIndexTuples(table, executor, 0, row, NIL, NULL);
#elif PG_VERSION_NUM >= 160000
	ExecInsertIndexTuples(table, row, executor, false, false, NULL, NIL, false);
#else
	ExecInsertIndexTuples(table, row, executor, false, false, NULL, NIL);
#endif
}

/* 16: RelFileNode became RelFileLocator */
static inline bool
fed_read_recent_buffer(Relation table, BlockNumber block, Buffer recent)
{
#if PG_VERSION_NUM >= 160000
	return ReadRecentBuffer(table->rd_locator, MAIN_FORKNUM, block, recent);
#else
	return ReadRecentBuffer(table->rd_node, MAIN_FORKNUM, block, recent);
#endif
}

/*
 * 16: a table can grow by several blocks at once. This adds from 1 to `wanted` empty
 * blocks, starting at *first, and returns how many. Their disk space is allocated,
 * and they need not be read before they are filled.
 */
#if PG_VERSION_NUM >= 160000
static inline uint32
fed_extend_table(Relation table, uint32 wanted, BlockNumber *first)
{
	Buffer	   *buffers = palloc(wanted * sizeof(Buffer));
	uint32		added;

	*first = ExtendBufferedRelBy(BMR_REL(table), MAIN_FORKNUM, NULL, 0, wanted, buffers, &added);
	for (uint32 i = 0; i < added; i++)
		ReleaseBuffer(buffers[i]);
	pfree(buffers);
	return added;
}
#else
/* Allocates disk space for blocks that all belong to one existing segment file. */
static inline bool
fed_allocate_blocks(Relation table, BlockNumber first, uint32 count)
{
	bool		allocated = false;
#ifdef HAVE_POSIX_FALLOCATE
	char	   *path = relpathbackend(table->rd_node, table->rd_backend, MAIN_FORKNUM);
	int			file = OpenTransientFile(first < RELSEG_SIZE ? path : psprintf("%s.%u", path, first / RELSEG_SIZE), O_RDWR | PG_BINARY);

	if (file >= 0)
	{
		allocated = posix_fallocate(file, (off_t) (first % RELSEG_SIZE) * BLCKSZ, (off_t) count * BLCKSZ) == 0;
		CloseTransientFile(file);
	}
	pfree(path);
#endif
	return allocated;
}

static inline uint32
fed_extend_table(Relation table, uint32 wanted, BlockNumber *first)
{
	Buffer		buffer;
	uint32		added;

	LockRelationForExtension(table, ExclusiveLock);
	/* With the first block the storage manager creates the segment, schedules its fsync, or reports a full disk. */
	buffer = ReadBuffer(table, P_NEW);
	*first = BufferGetBlockNumber(buffer);
	ReleaseBuffer(buffer);
	added = Min(wanted, RELSEG_SIZE - *first % RELSEG_SIZE);
	if (added > 1 && !fed_allocate_blocks(table, *first + 1, added - 1))
		added = 1;
	UnlockRelationForExtension(table, ExclusiveLock);

	/*
	 * Zeroed buffers spare reading the blocks. A plain INSERT tries the table's last
	 * block, so that one is left out. It learns of no other, as page tables are not vacuumed.
	 */
	for (uint32 i = 1; i + 1 < added; i++)
		UnlockReleaseBuffer(ReadBufferExtended(table, MAIN_FORKNUM, *first + i, RBM_ZERO_AND_LOCK, NULL));
	return added;
}
#endif

/* 17: extensions may name their wait events; before, all are "Extension" */
static inline uint32
fed_wait_event(uint32 *cached, const char *name)
{
#if PG_VERSION_NUM >= 170000
	if (*cached == 0)
		*cached = WaitEventExtensionNew(name);
	return *cached;
#else
	return PG_WAIT_EXTENSION;
#endif
}

/* 17: a set of wait events belongs to a resource owner and no longer to a context */
static inline WaitEventSet *
fed_create_wait_set(int size)
{
#if PG_VERSION_NUM >= 170000
	return CreateWaitEventSet(NULL, size);
#else
	return CreateWaitEventSet(TopMemoryContext, size);
#endif
}

/* 18: index_beginscan takes an instrumentation pointer; 19: and flags for the table's scan */
static inline IndexScanDesc
fed_index_beginscan(Relation heap, Relation index, Snapshot snapshot, int nkeys)
{
#if PG_VERSION_NUM >= 190000
	return index_beginscan(heap, index, snapshot, NULL, nkeys, 0, SO_NONE);
#elif PG_VERSION_NUM >= 180000
	return index_beginscan(heap, index, snapshot, NULL, nkeys, 0);
#else
	return index_beginscan(heap, index, snapshot, nkeys, 0);
#endif
}

/* 18: a primary key may be deferrable, which ours are not */
static inline Oid
fed_primary_key(Relation table)
{
#if PG_VERSION_NUM >= 180000
	return RelationGetPrimaryKeyIndex(table, false);
#else
	return RelationGetPrimaryKeyIndex(table);
#endif
}

/* 18: a module may state its name and version */
#if PG_VERSION_NUM >= 180000
#define FED_MODULE_MAGIC(module) PG_MODULE_MAGIC_EXT(.name = module, .version = FED_VERSION)
#else
#define FED_MODULE_MAGIC(module) PG_MODULE_MAGIC
#endif

#endif							/* FED_BASE_COMPAT_H */
