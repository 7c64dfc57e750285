/*
 * id_sets.c
 *		Subtracts sets of ids. EXCEPT on unnested arrays is much slower, and spills beyond work_mem.
 */
#include "postgres.h"

#include "base/compat.h"
#include "catalog/pg_type.h"
#include "fmgr.h"
#include "utils/array.h"

#define ST_SORT sort_ids
#define ST_ELEMENT_TYPE int64
#define ST_COMPARE(a, b) ((*(a) > *(b)) - (*(a) < *(b)))
#define ST_SCOPE static
#define ST_DEFINE
#include "lib/sort_template.h"

PG_FUNCTION_INFO_V1(federated_ids_except);

static int64 *
sorted_ids(Datum argument, int *count)
{
	ArrayType  *copy = DatumGetArrayTypePCopy(argument);
	int64	   *ids = (int64 *) ARR_DATA_PTR(copy);

	if (array_contains_nulls(copy))
		elog(ERROR, "a set of ids must not contain NULL");
	*count = ArrayGetNItems(ARR_NDIM(copy), ARR_DIMS(copy));
	sort_ids(ids, *count);
	return ids;
}

Datum
federated_ids_except(PG_FUNCTION_ARGS)
{
	int			n_ids;
	int			n_others;
	int			n_kept = 0;
	const int64 *ids = sorted_ids(PG_GETARG_DATUM(0), &n_ids);
	const int64 *others = sorted_ids(PG_GETARG_DATUM(1), &n_others);
	Datum	   *kept = palloc(sizeof(Datum) * n_ids);

	for (int i = 0, other = 0; i < n_ids; i++)
	{
		while (other < n_others && others[other] < ids[i])
			other++;
		if ((other == n_others || others[other] != ids[i]) && (i == 0 || ids[i - 1] != ids[i]))
			kept[n_kept++] = Int64GetDatum(ids[i]);
	}
	PG_RETURN_ARRAYTYPE_P(construct_array(kept, n_kept, INT8OID, sizeof(int64), FLOAT8PASSBYVAL, TYPALIGN_DOUBLE));
}
