/*
 * books.c
 *		What the tables say: read here, or copied from the server that has them.
 *
 * A node that aggregates pages for a coordinator has no sessions and no rounds.
 * It asks the same questions in the same order, and gets the coordinator's rows:
 * whoever asks need not know where he is.
 *
 * A copy is a flat array of text: for each question its SQL, the number of
 * columns, and of each column its type and an array of its values. Functions that
 * take one are granted to nobody: its types go into a query as they are.
 */
#include "postgres.h"

#include "base/books.h"
#include "base/rows.h"
#include "catalog/pg_type_d.h"
#include "lib/stringinfo.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/memutils.h"

struct FedBooks
{
	MemoryContext context;
	ArrayBuildState *copy;		/* NULL: nobody wants one */
	Datum	   *given;			/* NULL: the tables are here */
	int			n_given;
	int			next;
};

/* fed_books_here: the tables of this database. Allocated, as by the next two, in the current memory context. */
FedBooks *
fed_books_here(void)
{
	FedBooks   *books = palloc0(sizeof(FedBooks));

	books->context = CurrentMemoryContext;
	return books;
}

/* fed_books_copying: the same, and what is read is copied. */
FedBooks *
fed_books_copying(void)
{
	FedBooks   *books = fed_books_here();

	books->copy = initArrayResult(TEXTOID, CurrentMemoryContext, false);
	return books;
}

/* fed_books_copied: what another server has copied. */
FedBooks *
fed_books_copied(ArrayType *copy)
{
	FedBooks   *books = fed_books_here();

	deconstruct_array(DatumGetArrayTypePCopy(PointerGetDatum(copy)), TEXTOID, -1, false, TYPALIGN_INT,
					  &books->given, NULL, &books->n_given);
	return books;
}

static void
add(FedBooks *books, const char *text)
{
	MemoryContext old = MemoryContextSwitchTo(books->context);

	accumArrayResult(books->copy, CStringGetTextDatum(text), false, TEXTOID, books->context);
	MemoryContextSwitchTo(old);
}

static char *
column_values(SPITupleTable *rows, int column)
{
	ArrayBuildState *values = initArrayResult(TEXTOID, CurrentMemoryContext, false);
	uint64		row;

	for (row = 0; row < rows->numvals; row++)
	{
		char	   *value = SPI_getvalue(rows->vals[row], rows->tupdesc, column);

		accumArrayResult(values, value == NULL ? (Datum) 0 : CStringGetTextDatum(value), value == NULL, TEXTOID,
						 CurrentMemoryContext);
	}
	return OidOutputFunctionCall(F_ARRAY_OUT, makeArrayResult(values, CurrentMemoryContext));
}

static void
copy_rows(FedBooks *books, const char *sql, SPITupleTable *rows)
{
	int			column;

	add(books, sql);
	add(books, psprintf("%d", rows->tupdesc->natts));
	for (column = 1; column <= rows->tupdesc->natts; column++)
	{
		add(books, format_type_be(SPI_gettypeid(rows->tupdesc, column)));
		add(books, column_values(rows, column));
	}
}

static char *
next_given(FedBooks *books)
{
	if (books->next == books->n_given)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("the metadata received from the coordinator is truncated")));
	return TextDatumGetCString(books->given[books->next++]);
}

/* The rows as they were, from the arrays of their columns. */
static SPITupleTable *
given_rows(FedBooks *books, const char *sql)
{
	StringInfoData columns;
	StringInfoData arrays;
	StringInfoData names;
	int			n;
	int			i;

	if (strcmp(next_given(books), sql) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node runs a different version of federated than its coordinator"),
				 errhint("Install the same version on all nodes.")));
	initStringInfo(&columns);
	initStringInfo(&arrays);
	initStringInfo(&names);
	n = pg_strtoint32(next_given(books));
	for (i = 0; i < n; i++)
	{
		const char *separator = i == 0 ? "" : ", ";

		appendStringInfo(&columns, "%sc%d::%s", separator, i, next_given(books));
		appendStringInfo(&arrays, "%s%s::text[]", separator, quote_literal_cstr(next_given(books)));
		appendStringInfo(&names, "%sc%d", separator, i);
	}
	if (SPI_execute(psprintf("SELECT %s FROM unnest(%s) AS c (%s)", columns.data, arrays.data, names.data), true, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not read the metadata received from the coordinator");
	return SPI_tuptable;
}

/* fed_books_rows: see fed_rows_of. */
SPITupleTable *
fed_books_rows(FedBooks *books, const char *sql, int64 id)
{
	SPITupleTable *rows;

	if (books->given != NULL)
		return given_rows(books, sql);
	rows = fed_rows_of(sql, id);
	if (books->copy != NULL)
		copy_rows(books, sql, rows);
	return rows;
}

/* fed_books_copy returns what was copied so far, in the current memory context. */
ArrayType *
fed_books_copy(FedBooks *books)
{
	return DatumGetArrayTypeP(makeArrayResult(books->copy, CurrentMemoryContext));
}
