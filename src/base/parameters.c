/*
 * parameters.c
 *		Keeps an untyped parameter an id where a function also takes a name.
 *
 * For "SELECT federated_rollback($1, 2)" the parser chooses the overload of sql/install/last/references.sql, and infers
 * a string type for $1. Drivers such as asyncpg encode a value by the inferred type, and would refuse the number that
 * existing programs pass. So a parameter of a reference type is changed to the type of its id.
 */
#include "postgres.h"

#include "base/compat.h"
#include "access/transam.h"
#include "catalog/namespace.h"
#include "catalog/pg_type.h"
#include "nodes/nodeFuncs.h"
#include "parser/analyze.h"
#include "parser/parse_coerce.h"
#include "parser/parse_param.h"
#include "tcop/utility.h"
#include "utils/syscache.h"
#include "base/parameters.h"

/* The parser's state while it infers types. PostgreSQL keeps the struct private, so we verify its layout at load. */
typedef struct InferredTypes
{
	Oid		  **types;
	int		   *count;
} InferredTypes;

static post_parse_analyze_hook_type previous_hook = NULL;
static CoerceParamHook inference_hook = NULL;

static Oid
find_type(const char *name)
{
	return GetSysCacheOid2(TYPENAMENSP, Anum_pg_type_oid, CStringGetDatum(name),
						   ObjectIdGetDatum(get_namespace_oid("federated", true)));
}

/* Returns the type of the id for a reference type, and any other type as it is. */
static Oid
id_type(Oid type)
{
	if (type < FirstNormalObjectId)
		return type;
	if (type == find_type("workload_ref"))
		return INT8OID;
	if (type == find_type("session_ref"))
		return UUIDOID;
	return type;
}

/* Replaces each reference parameter with an id parameter that is cast to the reference. */
static Node *
cast_parameters(Node *node, void *context)
{
	if (node == NULL)
		return NULL;
	if (IsA(node, Query))
		return (Node *) query_tree_mutator((Query *) node, cast_parameters, context, QTW_DONT_COPY_QUERY);
	if (IsA(node, Param) && ((Param *) node)->paramkind == PARAM_EXTERN)
	{
		Param	   *id = copyObject((Param *) node);

		id->paramtype = id_type(id->paramtype);
		return coerce_to_target_type(NULL, (Node *) id, id->paramtype, exprType(node), -1,
									 COERCION_EXPLICIT, COERCE_IMPLICIT_CAST, -1);
	}
	return expression_tree_mutator(node, cast_parameters, context);
}

static void
retype_parameters(Query *query, Oid *types, int count)
{
	bool		changed = false;

	for (int i = 0; i < count; i++)
	{
		Oid			type = id_type(types[i]);

		changed = changed || type != types[i];
		types[i] = type;
	}
	if (!changed)
		return;
	if (query->commandType != CMD_UTILITY)
		cast_parameters((Node *) query, NULL);
	else if (IsA(query->utilityStmt, CallStmt))
	{
		CallStmt   *call = (CallStmt *) query->utilityStmt;

		call->funcexpr = (FuncExpr *) cast_parameters((Node *) call->funcexpr, NULL);
	}
	else
		cast_parameters((Node *) UtilityContainsQuery(query->utilityStmt), NULL);
}

static void
after_parse_analysis(ParseState *parser, Query *query, FedJumbleState *jumble)
{
	if (parser->p_coerce_param_hook == inference_hook)
	{
		InferredTypes *inferred = parser->p_ref_hook_state;

		retype_parameters(query, *inferred->types, *inferred->count);
	}
	if (previous_hook != NULL)
		previous_hook(parser, query, jumble);
}

/* Installs the hook. _PG_init calls this once. */
void
fed_parameters_init(void)
{
	ParseState	parser = {0};
	Oid		   *types = NULL;
	int			count = 0;
	InferredTypes *inferred;

	setup_parse_variable_parameters(&parser, &types, &count);
	inferred = parser.p_ref_hook_state;
	if (inferred->types == &types && inferred->count == &count)
	{
		inference_hook = parser.p_coerce_param_hook;
		previous_hook = post_parse_analyze_hook;
		post_parse_analyze_hook = after_parse_analysis;
	}
	else
		ereport(LOG,
				(errmsg("federated cannot infer the types of ids on this version of PostgreSQL"),
				 errhint("Cast the parameters that are ids, as in $1::bigint and $1::uuid.")));
	pfree(inferred);
}
