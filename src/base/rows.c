/*
 * rows.c
 *		The rows that belong to one id, and what stands in them.
 */
#include "postgres.h"

#include "base/rows.h"
#include "base/statement.h"
#include "catalog/pg_type_d.h"
#include "nodes/pg_list.h"
#include "utils/memutils.h"

/* Of this text: there are a few dozen, each a constant, and so known by its address. */
static FedStatement *
statement_of(const char *sql)
{
	static List *statements = NIL;
	FedStatement *statement;
	MemoryContext old;
	ListCell   *cell;

	foreach(cell, statements)
	{
		statement = lfirst(cell);
		if (statement->sql == sql)
			return statement;
	}
	old = MemoryContextSwitchTo(TopMemoryContext);
	statement = palloc0(sizeof(FedStatement));
	statement->sql = sql;
	statement->n_args = 1;
	statement->types[0] = INT8OID;
	statements = lappend(statements, statement);
	MemoryContextSwitchTo(old);
	return statement;
}

/*
 * fed_rows_of runs a SELECT whose $1 is the id; sql is a constant, whose plan is
 * kept. The caller is connected to SPI, and frees the rows with SPI_freetuptable.
 */
SPITupleTable *
fed_rows_of(const char *sql, int64 id)
{
	Datum		args[1] = {Int64GetDatum(id)};

	fed_statement_run(statement_of(sql), args, NULL, true);
	return SPI_tuptable;
}

/* fed_row_value returns a column, counted from 1, that must not be null (else XX001). */
Datum
fed_row_value(SPITupleTable *rows, uint64 row, int column)
{
	bool		isnull;
	Datum		value = SPI_getbinval(rows->vals[row], rows->tupdesc, column, &isnull);

	if (isnull)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("unexpected null value in column \"%s\"", SPI_fname(rows->tupdesc, column))));
	return value;
}
