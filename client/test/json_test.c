/*
 * json_test.c
 *		Numbers that PostgreSQL writes out in full are read, and nothing else changes;
 *		what users wrote as JSON is sent as they wrote it.
 */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "check.h"
#include "common/json.h"

static bool
reads(const char *text, const char *key, double expected)
{
	FedError	err = {0};
	json_t	   *object = fed_json_parse(text, "it", FED_ERR_LOCAL, &err);
	double		value;
	bool		ok = object != NULL && fed_json_number(object, key, &value) && value == expected;

	json_decref(object);
	return ok;
}

static bool
keeps_string(const char *text, const char *expected)
{
	json_t	   *object = fed_json_parse(text, "it", FED_ERR_LOCAL, NULL);
	bool		ok = object != NULL && strcmp(fed_json_text(object, "s"), expected) == 0;

	json_decref(object);
	return ok;
}

static bool
inserts(const char *object, const char *value, const char *expected)
{
	char	   *text = fed_json_insert(strdup(object), "x", value, "it", NULL);
	bool		same = expected == NULL ? text == NULL : text != NULL && strcmp(text, expected) == 0;

	free(text);
	return same;
}

/* Whether member "n" is that whole number; none: it is no whole number. */
static bool
is_whole(const char *value, bool whole, int64_t expected)
{
	char		text[64];
	json_t	   *object;
	int64_t		n = 0;
	bool		same;

	snprintf(text, sizeof(text), "{\"n\": %s}", value);
	object = fed_json_parse(text, "it", FED_ERR_LOCAL, NULL);
	same = fed_json_int(object, "n", &n) == whole && n == expected;
	json_decref(object);
	return same;
}

static bool
reads_loosely(const char *text, const char *expected)
{
	json_t	   *object = fed_json_parse_loosely(text, "it", FED_ERR_LOCAL, NULL);
	char	   *again = json_dumps(object, JSON_COMPACT);
	bool		same = again != NULL && strcmp(again, expected) == 0;

	free(again);
	json_decref(object);
	return same;
}

static bool
says(const char *message, const char *expected)
{
	json_t	   *text = fed_json_message(message);
	bool		same = strcmp(json_string_value(text), expected) == 0;

	json_decref(text);
	return same;
}

static bool
shortest(const char *text, const char *expected)
{
	json_t	   *value = json_loads(text, 0, NULL);
	char	   *made = fed_json_shortest(value);
	bool		same = strcmp(made, expected) == 0;

	free(made);
	json_decref(value);
	return same;
}

/* What is wrong with an option's text; "" if nothing. */
static const char *
complaint(const char *text)
{
	static FedError err;
	char	   *kept = fed_json_argument("--config", text, 1000, &err);
	bool		same = kept != NULL && strcmp(kept, text) == 0;

	free(kept);
	return same ? "" : err.message;
}

static void
test_file_argument(void)
{
	char		argument[] = "@/tmp/fed-json-XXXXXX";
	int			fd = mkstemp(argument + 1);
	bool		written = write(fd, "{}", 2) == 2;
	char	   *with = fed_json_argument("--config", argument, 1000, NULL);
	char	   *without = fed_json_argument("--config", argument + 1, 1000, NULL);

	check(written && with != NULL && without != NULL && strcmp(with, "{}") == 0 && strcmp(without, "{}") == 0,
		  "an option names a file with or without @");
	free(with);
	free(without);
	close(fd);
	unlink(argument + 1);
}

/* What stands near a mistake in a trainer's file may be a patient's name. */
static void
test_mistakes(void)
{
	FedError	err = {0};

	check(fed_json_parse("{\"age\" \"Ann\"}", "FED_RESULT", FED_ERR_TRAINER, &err) == NULL && strstr(err.message, "column") != NULL &&
		  strstr(err.message, "Ann") == NULL && strstr(err.hint, "Ann") != NULL, "a trainer's mistake is told by its place, its words are the hint");
	check(fed_json_parse("{\"age\" \"Ann\"}", "--config", FED_ERR_USAGE, &err) == NULL && strstr(err.message, "Ann") != NULL,
		  "one's own with its words");
}

int
main(void)
{
	test_mistakes();
	test_file_argument();
	char		long_number[400];
	char		digits[302];
	json_t	   *object;
	int64_t		whole;

	memset(digits, '0', sizeof(digits));
	digits[0] = '1';
	digits[301] = '\0';
	snprintf(long_number, sizeof(long_number), "{\"x\": %s, \"y\": 2}", digits);
	check(reads(long_number, "x", 1e300) && reads(long_number, "y", 2), "an integer of 301 digits");
	check(reads("{\"x\":-12345678901234567890}", "x", -12345678901234567890.0), "a negative one, right before the end");
	check(reads("{\"x\": 0.12345678901234567890123}", "x", 0.12345678901234567890123), "a long fraction stays one");
	check(reads("{\"x\": 1234567890123456789012.5}", "x", 1234567890123456789012.5), "a long number with a fraction");
	check(reads("{\"x\": 12345678901234567890e2}", "x", 12345678901234567890e2), "one with an exponent");
	object = fed_json_parse("{\"n\": 123456789012345678}", "it", FED_ERR_LOCAL, NULL);
	check(object != NULL && fed_json_int(object, "n", &whole) && whole == 123456789012345678, "an integer of 18 digits stays one");
	json_decref(object);
	check(keeps_string("{\"s\": \"12345678901234567890\"}", "12345678901234567890"), "digits in a string stay as they are");
	check(keeps_string("{\"s\": \"a\\\"12345678901234567890, \\\\\"}", "a\"12345678901234567890, \\"),
		  "also behind an escaped quotation mark");
	check(inserts("{}", "{\"lr\": 0.1}", "{\"x\":{\"lr\": 0.1}}") &&
		  inserts("{\"a\":1}", "{\"lr\": 1e-3}", "{\"a\":1,\"x\":{\"lr\": 1e-3}}"), "an object is inserted as it was written");
	check(inserts("{}", "{}, \"y\": {}", NULL) && inserts("{}", "[]", NULL) && inserts("{}", "", NULL),
		  "what is not one object is not inserted");
	check(is_whole("3.0", true, 3) && is_whole("3e0", true, 3) && is_whole("-1.2e1", true, -12) && is_whole("9007199254740992.0", true, 1LL << 53),
		  "a whole number is one however it is written");
	check(is_whole("3.5", false, 0) && is_whole("1e300", false, 0) && is_whole("\"3\"", false, 0) && is_whole("null", false, 0),
		  "and nothing else is");
	check(reads_loosely("{\"a\":NaN, \"b\":[-Infinity,Infinity,-1], \"c\":\"NaN \\\"Infinity\"}",
						"{\"a\":null,\"b\":[null,null,-1],\"c\":\"NaN \\\"Infinity\"}"), "what Python writes for no number is null");
	check(fed_json_parse("{\"a\":NaN}", "it", FED_ERR_LOCAL, NULL) == NULL && !reads_loosely("{\"a\":NaNs}", ""), "only where it is asked for");
	check(says("größer", "größer") && says("gr\xc3", "gr?"), "a message that was cut in a character is still a string");
	check(complaint("{\"a\": 1.50, \"a\": 12345678901234567890123, \"b\": \"\\u0000\"}")[0] == '\0', "an option's text is passed on as it is written");
	check(strcmp(complaint(" \n"), "--config is empty") == 0, "one that is empty is said to be");
	check(strstr(complaint("{\"a\": 1,\n}"), "--config is not valid JSON: line 2, column 1") != NULL, "and where another one is wrong");
	check(shortest("{\"b\\\\\":0.90000000000000002,\"a\":{\"c\\\"1.10\":0.25,\"d\":3.0,\"e\":-1e-300,\"f\":7,\"g\":true}}",
				   "{\"a\":{\"c\\\"1.10\":0.25,\"d\":3.0,\"e\":-1e-300,\"f\":7,\"g\":true},\"b\\\\\":0.9}") &&
		  shortest("{\"a\":0.9,\"b\":0.30000000000000004}", "{\"a\":0.9,\"b\":0.30000000000000004}"),
		  "each number has as many digits as it needs");
	return checks_done();
}
