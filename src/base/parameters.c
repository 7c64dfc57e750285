/*
 * parameters.c
 *		Keeps an untyped parameter an id where a function also takes a name.
 *
 * For "SELECT federated_rollback($1, 2)" the parser chooses the overload of sql/install/last/references.sql, and infers
 * a string type for $1. Drivers such as asyncpg encode a value by the inferred type, and would refuse the number that
 * existing programs pass. So a parameter of a reference type is changed to the type of its id.
 *
 * The hook runs in every database. It only reads a query until it has found such a parameter.
 */
#include "postgres.h"

#include "base/compat.h"
#include "access/transam.h"
#include "catalog/dependency.h"
#include "catalog/pg_type.h"
#include "commands/defrem.h"
#include "commands/extension.h"
#include "nodes/nodeFuncs.h"
#include "parser/analyze.h"
#include "parser/parse_coerce.h"
#include "parser/parse_param.h"
#include "tcop/utility.h"
#include "utils/syscache.h"
#include "base/extension_name.h"
#include "base/parameters.h"

/* The parser's state while it infers types. PostgreSQL keeps the struct private, so we verify its layout at load. */
typedef struct InferredTypes
{
	Oid		  **types;
	int		   *count;
} InferredTypes;

static post_parse_analyze_hook_type previous_hook = NULL;
static CoerceParamHook inference_hook = NULL;

static bool
has_cast(Oid source, Oid target)
{
	return SearchSysCacheExists2(CASTSOURCETARGET, ObjectIdGetDatum(source), ObjectIdGetDatum(target));
}

static bool
is_member_type(Oid type)
{
	Oid			extension = get_extension_oid(FED_EXTENSION_NAME, true);

	return OidIsValid(extension) && getExtensionOfObject(TypeRelationId, type) == extension;
}

/*
 * Returns the type of the id if the node is a reference parameter, and otherwise InvalidOid. A reference is a string
 * type of the extension that has a cast to an id. Membership is checked last, because no cache holds it.
 */
static Oid
id_type(Node *node)
{
	Oid			type;
	Oid			id;

	if (!IsA(node, Param) || ((Param *) node)->paramkind != PARAM_EXTERN)
		return InvalidOid;
	type = exprType(node);
	if (type < FirstNormalObjectId)
		return InvalidOid;
	id = has_cast(type, INT8OID) ? INT8OID : UUIDOID;
	if (has_cast(type, id) && TypeCategory(type) == TYPCATEGORY_STRING && is_member_type(type))
		return id;
	return InvalidOid;
}

static bool
contains_reference(Node *node, void *context)
{
	if (node == NULL)
		return false;
	if (IsA(node, Query))
		return query_tree_walker((Query *) node, contains_reference, context, 0);
	return OidIsValid(id_type(node)) || expression_tree_walker(node, contains_reference, context);
}

/* Replaces each reference parameter with an id parameter that is cast to the reference. A Query changes in place. */
static Node *
retype_references(Node *node, void *context)
{
	InferredTypes *inferred = context;
	Param	   *id;
	Oid			type;

	if (node == NULL)
		return NULL;
	if (IsA(node, Query))
		return (Node *) query_tree_mutator((Query *) node, retype_references, context, QTW_DONT_COPY_QUERY);
	type = id_type(node);
	if (!OidIsValid(type))
		return expression_tree_mutator(node, retype_references, context);

	id = copyObject((Param *) node);
	id->paramtype = type;
	(*inferred->types)[id->paramid - 1] = type;
	/* Every type has an explicit cast to a string type. */
	return coerce_to_target_type(NULL, (Node *) id, type, exprType(node), -1,
								 COERCION_EXPLICIT, COERCE_IMPLICIT_CAST, -1);
}

/*
 * EXPLAIN (GENERIC_PLAN) infers types into local variables, which are gone when the hook runs. Nobody binds its
 * parameters, so their types do not matter.
 */
static bool
explains_generic_plan(Node *statement)
{
	bool		is_generic = false;
	ListCell   *cell;

	if (statement == NULL || !IsA(statement, ExplainStmt))
		return false;
	foreach(cell, ((ExplainStmt *) statement)->options)
	{
		DefElem    *option = lfirst_node(DefElem, cell);

		if (strcmp(option->defname, "generic_plan") == 0)
			is_generic = defGetBoolean(option);
	}
	return is_generic;
}

static void
retype_parameters(ParseState *parser, Query *query)
{
	Node	   *utility = query->utilityStmt;
	CallStmt   *call = utility != NULL && IsA(utility, CallStmt) ? (CallStmt *) utility : NULL;
	Node	   *tree = (Node *) query;

	if (call != NULL)
		tree = (Node *) call->funcexpr;
	else if (utility != NULL)
		tree = (Node *) UtilityContainsQuery(utility);
	if (!contains_reference(tree, NULL) || explains_generic_plan(utility))
		return;

	tree = retype_references(tree, parser->p_ref_hook_state);
	if (call != NULL)
		call->funcexpr = (FuncExpr *) tree;
}

static void
after_parse_analysis(ParseState *parser, Query *query, FedJumbleState *jumble)
{
	if (parser->p_coerce_param_hook == inference_hook)
		retype_parameters(parser, query);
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
