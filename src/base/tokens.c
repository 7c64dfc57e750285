/*
 * tokens.c
 *		Checks the claims of a request against federated.tokens. PostgREST has already verified the signature.
 *
 * Every request comes here. In PL/pgSQL, this check would take a quarter of an idle poll's time.
 */
#include "postgres.h"

#include "access/xact.h"
#include "base/compat.h"
#include "base/statement.h"
#include "catalog/pg_type.h"
#include "utils/builtins.h"
#include "utils/jsonb.h"
#include "utils/timestamp.h"

PG_FUNCTION_INFO_V1(federated_check_token);

/* The columns of find_token, in order. */
typedef enum Column
{
	SUBJECT = 1,
	ROLE,
	HOST_ID,
	EXPIRES_AT,
	REVOKED_AT,
	REQUEST_KEY,
	FOR_DEVICE,
	PARENT_JTI
} Column;

static FedStatement find_token = {
	.sql = "SELECT subject, role, host_id, expires_at, revoked_at, request_key, for_device, parent_jti"
	" FROM federated.tokens WHERE jti OPERATOR(pg_catalog.=) $1", .n_args = 1, .types = {UUIDOID}
};
static FedStatement refuse_token = {.sql = "SELECT federated.refuse_token($1)", .n_args = 1, .types = {TEXTOID}};

/* Returns a table with the token's row, or NULL. */
static SPITupleTable *
issued_token(Datum jti)
{
	fed_statement_run(&find_token, &jti, NULL, true);
	return SPI_processed == 0 ? NULL : SPI_tuptable;
}

static bool
has(SPITupleTable *token, Column column)
{
	return !heap_attisnull(token->vals[0], column, token->tupdesc);
}

static Datum
field(SPITupleTable *token, Column column)
{
	bool		isnull;

	return SPI_getbinval(token->vals[0], token->tupdesc, column, &isnull);
}

static JsonbValue *
claim(Jsonb *claims, const char *name)
{
	return getKeyJsonValueFromContainer(&claims->root, name, strlen(name), NULL);
}

/* NULL equals an absent value and a JSON null. */
static bool
equals(JsonbValue *value, const char *expected)
{
	if (value == NULL || value->type == jbvNull)
		return expected == NULL;
	return expected != NULL && value->type == jbvString && strlen(expected) == (size_t) value->val.string.len &&
		memcmp(expected, value->val.string.val, value->val.string.len) == 0;
}

/* PostgREST checks exp and aud only if they are present. */
static bool
is_complete(Jsonb *claims)
{
	JsonbValue *audience;

	if (claims == NULL || !JB_ROOT_IS_OBJECT(claims))
		return false;
	audience = claim(claims, "aud");
	if (audience != NULL && audience->type == jbvBinary && JsonContainerIsArray(audience->val.binary.data) &&
		JsonContainerSize(audience->val.binary.data) == 1)
		audience = getIthJsonbValueFromContainer(audience->val.binary.data, 0);
	return equals(audience, "federated") && claim(claims, "exp") && claim(claims, "jti") && claim(claims, "sub") &&
		claim(claims, "role");
}

/* Accepts only the spelling that federated.caller_jti() does, although uuid_in() knows others. */
static bool
is_uuid(JsonbValue *value)
{
	static const char pattern[] = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";

	if (value->type != jbvString || (size_t) value->val.string.len != strlen(pattern))
		return false;
	for (int i = 0; pattern[i] != '\0'; i++)
		if (strchr(pattern[i] == '-' ? "-" : "0123456789abcdef", value->val.string.val[i]) == NULL)
			return false;
	return true;
}

/* Returns the token that was issued with these claims, or NULL. */
static SPITupleTable *
claimed_token(Jsonb *claims)
{
	static const char *const names[] = {[SUBJECT] = "sub", [ROLE] = "role", [HOST_ID] = "host_id"};
	JsonbValue *jti = claim(claims, "jti");
	SPITupleTable *token;
	char	   *spelled;

	if (!is_uuid(jti))
		return NULL;
	spelled = pnstrdup(jti->val.string.val, jti->val.string.len);
	token = issued_token(DirectFunctionCall1(uuid_in, CStringGetDatum(spelled)));
	for (int column = SUBJECT; token != NULL && column <= HOST_ID; column++)
		if (!equals(claim(claims, names[column]), SPI_getvalue(token->vals[0], token->tupdesc, column)))
			return NULL;
	return token;
}

static const char *
device_problem(SPITupleTable *token)
{
	SPITupleTable *issuer = has(token, PARENT_JTI) ? issued_token(field(token, PARENT_JTI)) : NULL;

	if (has(token, REVOKED_AT))
		return "It has been revoked, or the device or its group was suspended.";
	if (issuer != NULL && has(issuer, REVOKED_AT))
		return "The group's token that issued it has been revoked.";
	return NULL;
}

/* Returns why the token is refused, or NULL. */
static const char *
token_problem(Jsonb *claims, bool *for_device)
{
	SPITupleTable *token;

	if (!is_complete(claims))
		return "It is missing one of the claims exp, aud, jti, sub and role, or has the wrong audience.";
	token = claimed_token(claims);
	if (token == NULL)
		return "It was not issued here.";
	*for_device = DatumGetBool(field(token, FOR_DEVICE));
	/* A used invitation with a request key may fetch its lost response, which enroll() decides. */
	if (has(token, REVOKED_AT) && !has(token, REQUEST_KEY) && !*for_device)
		return "It has been revoked, or is an invitation that was already used.";
	if (DatumGetTimestampTz(field(token, EXPIRES_AT)) <= GetCurrentTransactionStartTimestamp())
		return "It has expired.";
	return *for_device ? device_problem(token) : NULL;
}

/* federated.check_token(claims jsonb, OUT for_device boolean) */
Datum
federated_check_token(PG_FUNCTION_ARGS)
{
	bool		for_device = false;
	const char *problem;

	SPI_connect();
	problem = token_problem(PG_ARGISNULL(0) ? NULL : PG_GETARG_JSONB_P(0), &for_device);
	if (problem != NULL)
	{
		Datum		why = CStringGetTextDatum(problem);

		fed_statement_run(&refuse_token, &why, NULL, true);
	}
	SPI_finish();
	PG_RETURN_BOOL(for_device);
}
