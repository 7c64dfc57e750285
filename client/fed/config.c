/*
 * config.c
 *		The option --config, which the Python commands read in the same way.
 */
#include "config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/json.h"
#include "common/terminal.h"
#include "common/text.h"
#include "options.h"

/* The "@" is optional for an existing file, even if its name contains "=". */
static bool
is_object(const char *argument)
{
	char		first = argument[strspn(argument, " \t\r\n")];

	return strchr("{[@", first) != NULL || strcmp(argument, "-") == 0 || access(argument, F_OK) == 0;
}

static json_t *
split_at_commas(const char *text)
{
	json_t	   *list = json_array();

	do
	{
		size_t		length = strcspn(text, ",");

		if (json_array_append_new(list, json_stringn(text, length)) != 0)
		{
			json_decref(list);
			return NULL;
		}
		text += length;
	} while (*text++ != '\0');
	return list;
}

/* These keys take a name, which may look like a number. All other text keys have fixed choices. */
static bool
takes_name(const char *key)
{
	return strcmp(key, "base_version") == 0 || strcmp(key, "best_metric") == 0 || strcmp(key, "trusted_island") == 0;
}

/* A value is JSON, @FILE with JSON, a comma-separated list or text. */
static json_t *
parse_value(const char *key, const char *text, FedError *err)
{
	json_t	   *value;

	if (text[0] == '@')
	{
		char	   *content = fed_text_argument(text, FED_MAX_CONFIG, err);

		value = content == NULL ? NULL : fed_json_value(content, text + 1, FED_ERR_LOCAL, err);
		free(content);
		return value;
	}
	value = json_loads(text, JSON_DECODE_ANY, NULL);
	if (takes_name(key) && !json_is_string(value))
	{
		json_decref(value);
		value = json_string(text);
	}
	else if (strcmp(key, "islands") == 0 && !json_is_array(value))
	{
		json_t	   *list = json_is_string(value) ? json_pack("[O]", value) : split_at_commas(text);

		json_decref(value);
		value = list;
	}
	else if (value == NULL)
		value = strchr(text, ',') != NULL ? split_at_commas(text) : json_string(text);
	if (value == NULL)
		fed_error_set(err, FED_ERR_LOCAL, "a value of --config is not valid UTF-8");
	return value;
}

static void
add_pair(FedConfigOption *option, const char *argument)
{
	char		key[128];
	size_t		length = strcspn(argument, "=");
	json_t	   *value;
	json_t	   *earlier;

	if (argument[length] != '=' || length == 0 || length >= sizeof(key))
	{
		fed_error_set(&option->err, FED_ERR_LOCAL,
					  "--config must be KEY=VALUE, a JSON object or a file, but is \"%s\"", argument);
		return;
	}
	snprintf(key, sizeof(key), "%.*s", (int) length, argument);
	if ((value = parse_value(key, argument + length + 1, &option->err)) == NULL)
		return;
	earlier = json_object_get(option->pairs, key);
	if (earlier != NULL && !json_equal(earlier, value))
		fed_print_message(stderr, "fed: warning: --config %s is given more than once; the last value is used\n", key);
	if (json_object_set(option->pairs, key, value) != 0 || json_object_set(option->config, key, value) != 0)
		fed_error_set(&option->err, FED_ERR_LOCAL, "a key of --config is not valid UTF-8");
	json_decref(value);
}

static void
add_object(FedConfigOption *option, const char *argument)
{
	char	   *text = fed_json_argument("--config", argument, FED_MAX_CONFIG, &option->err);
	json_t	   *object;
	json_t	   *wrapped;

	if (text == NULL)
		return;
	/* fed_json_parse() would round a seed of 19 digits. */
	object = json_loads(text, 0, NULL);
	free(text);
	/* The dashboard saves the body of POST /sessions. No config has a key "config", so the two cannot be confused. */
	wrapped = json_object_get(object, "config");
	if (!json_is_object(object))
		fed_error_set(&option->err, FED_ERR_LOCAL, "--config is not a JSON object, or has a number that is too large");
	else if (json_object_update(option->config, json_is_object(wrapped) ? wrapped : object) != 0 ||
			 (json_is_object(wrapped) && json_object_update(option->saved, object) != 0))
		fed_error_memory(&option->err);
	json_decref(object);
}

void
fed_config_add(void *arg, const char *argument)
{
	FedConfigOption *option = arg;

	if (option->err.message[0] != '\0')
		return;
	if (option->config == NULL)
	{
		option->config = json_object();
		option->saved = json_object();
		option->pairs = json_object();
	}
	if (is_object(argument))
		add_object(option, argument);
	else
		add_pair(option, argument);
}

char *
fed_config_text(const FedConfigOption *option, FedError *err)
{
	char	   *text;

	if (option->err.message[0] != '\0')
	{
		*err = option->err;
		return NULL;
	}
	text = option->config == NULL ? strdup("{}") : fed_json_shortest(option->config);
	if (text == NULL)
		fed_error_memory(err);
	return text;
}

void
fed_config_free(FedConfigOption *option)
{
	json_decref(option->config);
	json_decref(option->saved);
	json_decref(option->pairs);
}
