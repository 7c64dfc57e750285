/*
 * writer.c
 *		Append pages to a page table.
 *
 * Pages are inserted as INSERT does it, by the calls of the table's access method
 * and of the executor. A page fills a block, so there is nothing to gain from
 * gathering several for one. A bulk insert would write past the shared buffers,
 * but what is written is read next; and from PostgreSQL 16 on it leaves up to 64
 * empty blocks behind each slice, half as much again as is in it.
 *
 * A writer extends the table by a slice's blocks at once, and tells each insert
 * which of them to use. Concurrent writers would otherwise queue for every block,
 * and interleave their pages, which a reader then has to look up in the index.
 * Only the tables that small vectors share have free space to look for.
 *
 * An update of more than four slices has a table of its own, so that uploaders do not
 * compete for its extension lock and its index. Smaller ones share the round's table:
 * creating and dropping one would cost them more than it saves.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "base/compat.h"
#include "executor/executor.h"
#include "pages/layout.h"
#include "pages/vectors.h"
#include "pages/writer.h"
#include "storage/smgr.h"
#include "utils/rel.h"

struct FedPageWriter
{
	int64		vector_id;
	Relation	table;
	bool		reuses_space;
	int			pages_left;		/* to be added */
	BlockNumber next_block;		/* first of the empty blocks that it has added */
	uint32		blocks_left;
	EState	   *executor;		/* all of this is in its memory */
	ResultRelInfo *target;		/* the table with its indexes, also those that REINDEX CONCURRENTLY makes */
	TupleTableSlot *slot;
	bytea	   *page;
};

/*
 * fed_page_writer_open prepares appending so many bytes of one vector, in the
 * current memory context. Lock: RowExclusive on the table until the transaction ends.
 */
FedPageWriter *
fed_page_writer_open(const char *relation, int64 vector_id, int64 bytes)
{
	EState	   *executor = CreateExecutorState();
	MemoryContext caller = MemoryContextSwitchTo(executor->es_query_cxt);
	FedPageWriter *writer = palloc0(sizeof(FedPageWriter));

	writer->vector_id = vector_id;
	writer->table = fed_vector_open_table(relation, RowExclusiveLock);
	writer->reuses_space = strncmp(relation, FED_SMALL_TABLES, strlen(FED_SMALL_TABLES)) == 0;
	writer->pages_left = (int) ((bytes + FED_PAGE_BYTES - 1) / FED_PAGE_BYTES);
	writer->executor = executor;
	writer->target = makeNode(ResultRelInfo);
	InitResultRelInfo(writer->target, writer->table, 0, NULL, 0);
	ExecOpenIndices(writer->target, false);
	writer->slot = table_slot_create(writer->table, NULL);
	writer->page = palloc(VARHDRSZ + FED_PAGE_BYTES);
	SET_VARSIZE(writer->page, VARHDRSZ + FED_PAGE_BYTES);
	MemoryContextSwitchTo(caller);
	return writer;
}

/* The target is only a hint: if the block is taken, the insert adds another. */
static void
choose_block(FedPageWriter *writer)
{
	Assert(writer->pages_left > 0);
	if (writer->blocks_left == 0)
		writer->blocks_left = fed_extend_table(writer->table, Min(writer->pages_left, FED_SLICE_PAGES), &writer->next_block);
	RelationSetTargetBlock(writer->table, writer->next_block);
	writer->next_block++;
	writer->blocks_left--;
	writer->pages_left--;
}

/*
 * fed_page_writer_add appends one page: up to FED_PAGE_BYTES bytes, filled up
 * with zeros. The bytes are copied.
 */
void
fed_page_writer_add(FedPageWriter *writer, int page_no, const void *data, Size bytes)
{
	TupleTableSlot *slot = writer->slot;

	Assert(bytes <= FED_PAGE_BYTES);
	memcpy(VARDATA(writer->page), data, bytes);
	memset(VARDATA(writer->page) + bytes, 0, FED_PAGE_BYTES - bytes);

	ExecClearTuple(slot);
	slot->tts_values[FED_PAGE_ATTR_VECTOR - 1] = Int64GetDatum(writer->vector_id);
	slot->tts_values[FED_PAGE_ATTR_NUMBER - 1] = Int32GetDatum(page_no);
	slot->tts_values[FED_PAGE_ATTR_DATA - 1] = PointerGetDatum(writer->page);
	memset(slot->tts_isnull, false, FED_PAGE_ATTRS * sizeof(bool));
	ExecStoreVirtualTuple(slot);

	if (!writer->reuses_space)
		choose_block(writer);
	table_tuple_insert(writer->table, slot, GetCurrentCommandId(true), writer->reuses_space ? 0 : TABLE_INSERT_SKIP_FSM, NULL);
	fed_insert_into_indexes(writer->target, slot, writer->executor);
	ResetPerTupleExprContext(writer->executor);
}

/*
 * fed_page_writer_start_flush has the WAL writer flush what has been added so far
 * while the caller goes on. The commit then has little left to wait for.
 */
void
fed_page_writer_start_flush(void)
{
	XLogSetAsyncXactLSN(XactLastRecEnd);
}

/* fed_page_writer_close frees the writer; locks stay. */
void
fed_page_writer_close(FedPageWriter *writer)
{
	ExecDropSingleTupleTableSlot(writer->slot);
	ExecCloseIndices(writer->target);
	table_close(writer->table, NoLock);
	FreeExecutorState(writer->executor);
}
