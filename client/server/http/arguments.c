/*
 * arguments.c
 *		The arguments of a call by name, as the body of a POST.
 */
#include "server/http/call.h"

#include <stdlib.h>
#include <string.h>

#include "common/json.h"
#include "core/digest.h"

/* "\x" and digits, as the input of bytea; digests without the "\x". */
static json_t *
bytes_value(const FedArgument *argument)
{
	bool		plain = argument->type == FED_ARGUMENT_DIGEST;
	char	   *text = malloc(2 * argument->len + 3);
	json_t	   *value;

	if (text == NULL)
		return NULL;
	strcpy(text, "\\x");
	fed_hex_encode(argument->value, argument->len, text + 2);
	value = json_string(plain ? text + 2 : text);
	free(text);
	return value;
}

static json_t *
numbers_value(const FedArgument *argument)
{
	const int32_t *values = argument->value;
	json_t	   *list = json_array();

	for (size_t i = 0; i < argument->len; i++)
		json_array_append_new(list, json_integer(values[i]));
	return list;
}

static json_t *
value_of(const FedArgument *argument)
{
	switch (argument->type)
	{
		case FED_ARGUMENT_NUMBER:
		case FED_ARGUMENT_INTEGER:
			return argument->null ? json_null() : json_integer((json_int_t) argument->number);
		case FED_ARGUMENT_BOOLEAN:
			return json_boolean(argument->number);
		case FED_ARGUMENT_INTEGERS:
			return numbers_value(argument);
		case FED_ARGUMENT_HEADER:
			return json_stringn(argument->value, argument->len);
		case FED_ARGUMENT_UUID:
		case FED_ARGUMENT_TEXT:
		case FED_ARGUMENT_TEXTS:
			return argument->value == NULL ? json_null() : json_string(argument->value);
		default:
			return argument->value == NULL ? json_null() : bytes_value(argument);
	}
}

static char *
plain_arguments(const FedNamedCall *call, FedError *err)
{
	json_t	   *object = json_object();
	char	   *body;
	bool		ok = true;

	for (int i = 0; ok && i < call->n; i++)
	{
		const FedArgument *a = &call->arguments[i];

		ok = a->type == FED_ARGUMENT_JSON || json_object_set_new(object, a->name, value_of(a)) == 0 ||
			fed_error_set(err, FED_ERR_USAGE, "could not send argument \"%s\": it is not valid UTF-8", a->name);
	}
	body = ok ? json_dumps(object, JSON_COMPACT) : NULL;
	json_decref(object);
	if (ok && body == NULL)
		fed_error_memory(err);
	return body;
}

/* JSON goes in as it is written, after the others: what went through json_t would come out with other digits. */
char *
fed_http_arguments(const FedNamedCall *call, FedError *err)
{
	char	   *body = plain_arguments(call, err);

	for (int i = 0; body != NULL && i < call->n; i++)
	{
		const FedArgument *a = &call->arguments[i];

		if (a->type == FED_ARGUMENT_JSON && a->value != NULL)
			body = fed_json_insert(body, a->name, a->value, a->name, err);
	}
	return body;
}
