/*
 * vectors.c
 *		Which table holds a vector, and how long it is.
 *
 * The truth is the row in federated.vectors. The primary key of a page table is
 * (vector_id, page_no).
 */
#include "postgres.h"

#include "access/table.h"
#include "base/compat.h"
#include "catalog/namespace.h"
#include "executor/spi.h"
#include "pages/layout.h"
#include "pages/vectors.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/relcache.h"

static FedEncoding
parse_encoding(const char *name, int64 id)
{
	FedEncoding encoding;

	if (!fed_encoding_parse(name, &encoding))
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("vector " INT64_FORMAT " has the unknown encoding \"%s\"", id, name)));
	return encoding;
}

/*
 * fed_vector_in_row takes a vector out of a row that SPI has read, whose first
 * columns are FED_VECTOR_COLUMNS.
 */
FedVector
fed_vector_in_row(SPITupleTable *rows, uint64 row)
{
	HeapTuple	tuple = rows->vals[row];
	FedVector	vector;
	bool		isnull;

	vector.id = DatumGetInt64(SPI_getbinval(tuple, rows->tupdesc, 1, &isnull));
	vector.relation = *DatumGetName(SPI_getbinval(tuple, rows->tupdesc, 2, &isnull));
	vector.bytes = DatumGetInt64(SPI_getbinval(tuple, rows->tupdesc, 3, &isnull));
	vector.encoding = parse_encoding(SPI_getvalue(tuple, rows->tupdesc, 4), vector.id);
	vector.parameters = DatumGetInt64(SPI_getbinval(tuple, rows->tupdesc, 5, &isnull));
	vector.spread = DatumGetBool(SPI_getbinval(tuple, rows->tupdesc, 6, &isnull));
	return vector;
}

/*
 * fed_vector_in_books reads the row of a vector. The caller is connected to SPI.
 * An unknown vector is an error (P0002): it was retired, or never was.
 */
FedVector
fed_vector_in_books(FedBooks *books, int64 id)
{
	SPITupleTable *rows = fed_books_rows(books, "SELECT " FED_VECTOR_COLUMNS " FROM federated.vectors v WHERE v.id = $1", id);
	FedVector	vector;

	if (rows->numvals == 0)
		ereport(ERROR,
				(errcode(ERRCODE_NO_DATA_FOUND),
				 errmsg("vector " INT64_FORMAT " does not exist", id)));
	vector = fed_vector_in_row(rows, 0);
	SPI_freetuptable(rows);
	return vector;
}

/* fed_vector_lookup is the same in the tables of this database. */
FedVector
fed_vector_lookup(int64 id)
{
	return fed_vector_in_books(fed_books_here(), id);
}

/* fed_vector_open_table opens a page table of schema federated by its name. */
Relation
fed_vector_open_table(const char *relation, LOCKMODE lockmode)
{
	Oid			relid = get_relname_relid(relation, get_namespace_oid(FED_SCHEMA, false));
	Relation	table;

	if (!OidIsValid(relid))
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_TABLE),
				 errmsg("page table \"%s.%s\" does not exist", FED_SCHEMA, relation),
				 errdetail("It was dropped together with its round or version.")));

	table = table_open(relid, lockmode);
	if (RelationGetNumberOfAttributes(table) != FED_PAGE_ATTRS)
		ereport(ERROR,
				(errcode(ERRCODE_WRONG_OBJECT_TYPE),
				 errmsg("\"%s\" is not a page table", relation)));
	return table;
}

/*
 * fed_vector_open_key opens the primary key of a page table. There may be other
 * indexes beside it: REINDEX CONCURRENTLY makes one, and leaves it behind if it
 * is interrupted.
 */
Relation
fed_vector_open_key(Relation table, LOCKMODE lockmode)
{
	Oid			key = fed_primary_key(table);

	if (!OidIsValid(key))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("page table \"%s\" has no valid primary key", RelationGetRelationName(table)),
				 errhint("Run REINDEX TABLE %s.%s.", FED_SCHEMA, quote_identifier(RelationGetRelationName(table)))));
	return index_open(key, lockmode);
}

/* fed_vector_values tells how many parameters a vector has. */
int64
fed_vector_values(const FedVector *vector)
{
	return fed_encoding_is_packed(vector->encoding) ? vector->parameters
		: vector->bytes / (int64) fed_block_length(vector->encoding, 1);
}

/* fed_vector_slice_count tells how many slices a vector has. */
int
fed_vector_slice_count(const FedVector *vector)
{
	return (int) ((vector->bytes + FED_SLICE_BYTES - 1) / FED_SLICE_BYTES);
}

/* fed_vector_range_length tells how many bytes some consecutive slices have, without filling. */
int64
fed_vector_range_length(const FedVector *vector, int first, int count)
{
	int64		left = vector->bytes - (int64) first * FED_SLICE_BYTES;

	return Max(0, Min(left, (int64) count * FED_SLICE_BYTES));
}

/* fed_vector_slice_length tells how many bytes one slice has, without filling. */
int
fed_vector_slice_length(const FedVector *vector, int slice)
{
	return (int) fed_vector_range_length(vector, slice, 1);
}
