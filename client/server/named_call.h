/*
 * named_call.h
 *		A call of a function of the server, its arguments given by name.
 *
 * The function is public function federated_NAME over libpq and endpoint /rpc/NAME
 * over HTTPS, and takes the same arguments in both. fed_named_call (transport.h)
 * sends one and gives back the document that it returns.
 */
#ifndef FED_SERVER_NAMED_CALL_H
#define FED_SERVER_NAMED_CALL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/digest.h"

typedef enum FedArgumentType
{
	FED_ARGUMENT_NUMBER,		/* bigint */
	FED_ARGUMENT_INTEGER,		/* integer */
	FED_ARGUMENT_BOOLEAN,
	FED_ARGUMENT_UUID,
	FED_ARGUMENT_TEXT,
	FED_ARGUMENT_JSON,			/* an object in text */
	FED_ARGUMENT_BYTES,			/* bytea */
	FED_ARGUMENT_DIGEST,		/* bytea, which endpoints that plain updates use too take as hexadecimal text */
	FED_ARGUMENT_HEADER,		/* bytea, which endpoints take as the text that it is */
	FED_ARGUMENT_INTEGERS,		/* integer[] */
	FED_ARGUMENT_TEXTS			/* text[], as an array literal */
} FedArgumentType;

typedef struct FedArgument
{
	const char *name;
	FedArgumentType type;
	int64_t		number;			/* NUMBER, INTEGER, BOOLEAN */
	const void *value;			/* text, bytes or int32_t's; NULL is null */
	size_t		len;			/* of bytes, or how many int32_t's */
	bool		null;			/* NUMBER, INTEGER: none */
} FedArgument;

#define FED_NUMBER(name, n) ((FedArgument) {(name), FED_ARGUMENT_NUMBER, .number = (n)})
#define FED_INTEGER(name, n) ((FedArgument) {(name), FED_ARGUMENT_INTEGER, .number = (n)})
#define FED_BOOLEAN(name, b) ((FedArgument) {(name), FED_ARGUMENT_BOOLEAN, .number = (b)})
#define FED_UUID(name, text) ((FedArgument) {(name), FED_ARGUMENT_UUID, .value = (text)})
#define FED_TEXT(name, text) ((FedArgument) {(name), FED_ARGUMENT_TEXT, .value = (text)})
#define FED_JSON(name, text) ((FedArgument) {(name), FED_ARGUMENT_JSON, .value = (text)})
#define FED_BYTES(name, data, length) ((FedArgument) {(name), FED_ARGUMENT_BYTES, .value = (data), .len = (length)})
#define FED_DIGEST(name, sha256) ((FedArgument) {(name), FED_ARGUMENT_DIGEST, .value = (sha256), .len = FED_SHA256_BYTES})

/* Samples, where a number below 0 is none. */
#define FED_SAMPLES(n) ((FedArgument) {"num_samples", FED_ARGUMENT_NUMBER, .number = (n), .null = (n) < 0})

/* The coordinator admits an Island by this version. A heartbeat without it withdraws the stated one. */
#define FED_OWN_VERSION FED_TEXT("fed_version", FED_VERSION)

#define FED_MAX_ARGUMENTS 8

typedef struct FedNamedCall
{
	const char *function;		/* "secagg_advertise" */
	int			n;
	FedArgument arguments[FED_MAX_ARGUMENTS];
	bool		once;			/* must not arrive twice: tried once */
} FedNamedCall;

#endif							/* FED_SERVER_NAMED_CALL_H */
