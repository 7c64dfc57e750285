/*
 * adapter_config.c
 *		Compares the settings of two PEFT adapters, as adapter_config.json has them.
 *
 * Most releases of PEFT add settings. The lists below name those that may differ, and every other one must be equal.
 */
#include "model/adapter_config.h"

#include <math.h>
#include <string.h>

/* PEFT's default for both r and lora_alpha. */
#define DEFAULT_NUMBER 8.0

static const char *const without_effect[] = {
	"auto_mapping", "base_model_name_or_path", "eva_config", "fan_in_fan_out", "inference_mode", "lora_dropout",
	"megatron_core", "peft_version", "qalora_group_size", "revision", "runtime_config", "task_type", NULL
};

/* These can name the same layers in many ways, so the tensors are compared instead. */
static const char *const layer_settings[] = {
	"modules_to_save", "bias", "layers_to_transform", "layers_pattern", "exclude_modules", "target_parameters",
	"target_modules", NULL
};

static const char *const scale_settings[] = {"use_rslora", "lora_alpha", NULL};

/* Other initializations, such as PiSSA, change the base's weights whenever PEFT loads the adapter. */
static const char *const plain_initializations[] = {"gaussian", "eva", "orthogonal", NULL};

static bool
is_among(const char *name, const char *const *names)
{
	for (; *names != NULL; names++)
	{
		if (strcmp(name, *names) == 0)
			return true;
	}
	return false;
}

static bool
is_off(const char *key, const json_t *value)
{
	const char *text = json_string_value(value);

	if (value == NULL || json_is_null(value) || json_is_false(value))
		return true;
	if (strcmp(key, "init_lora_weights") == 0)
		return json_is_true(value) || (text != NULL && is_among(text, plain_initializations));
	if (strcmp(key, "bias") == 0)
		return text != NULL && strcmp(text, "none") == 0;
	return (json_is_array(value) && json_array_size(value) == 0) ||
		(json_is_object(value) && json_object_size(value) == 0);
}

static bool
differs(const char *key, const json_t *config, const json_t *wanted)
{
	const json_t *a = json_object_get(config, key);
	const json_t *b = json_object_get(wanted, key);

	if (json_is_number(a) && json_is_number(b))
		return json_number_value(a) != json_number_value(b);
	return !json_equal(a, b) && !(is_off(key, a) && is_off(key, b));
}

static double
number_of(const json_t *config, const char *key)
{
	const json_t *value = json_object_get(config, key);

	if (value == NULL)
		return DEFAULT_NUMBER;
	return json_is_number(value) ? json_number_value(value) : NAN;
}

double
fed_adapter_scale(const json_t *config)
{
	const json_t *stabilized = json_object_get(config, "use_rslora");
	double		rank = number_of(config, "r");

	if (!json_is_true(stabilized) && !is_off("use_rslora", stabilized))
		return NAN;
	return number_of(config, "lora_alpha") / (json_is_true(stabilized) ? sqrt(rank) : rank);
}

json_t *
fed_adapter_recipe_config(const json_t *config)
{
	int64_t		rank = (int64_t) DEFAULT_NUMBER;
	json_t	   *made;

	(void) fed_json_int(config, "r", &rank);
	made = json_pack("{s:s, s:I, s:f, s:O?}", "peft_type", "LORA", "r", (json_int_t) rank,
					 "lora_alpha", FED_RECIPE_SCALE * (double) rank, "task_type", json_object_get(config, "task_type"));
	for (const char *const *key = layer_settings; *key != NULL; key++)
	{
		if (!is_off(*key, json_object_get(config, *key)))
			json_object_set(made, *key, json_object_get(config, *key));
	}
	return made;
}

/* Compares the settings that keys has. */
static const char *
first_difference(json_t *keys, const json_t *config, const json_t *wanted, bool is_recipe)
{
	const char *key;
	json_t	   *value;

	json_object_foreach(keys, key, value)
	{
		bool		may_differ = is_among(key, without_effect) || is_among(key, layer_settings) ||
			(is_recipe && is_among(key, scale_settings));

		if (!may_differ && differs(key, config, wanted))
			return key;
	}
	return NULL;
}

const char *
fed_adapter_difference(json_t *config, json_t *wanted, bool is_recipe)
{
	const char *key;

	if (differs("peft_type", config, wanted))
		return "peft_type";
	if (number_of(config, "r") != number_of(wanted, "r"))
		return "r";
	/* The initialization also explains the settings that come with it. */
	if (differs("init_lora_weights", config, wanted))
		return "init_lora_weights";
	key = first_difference(config, config, wanted, is_recipe);
	return key != NULL || is_recipe ? key : first_difference(wanted, config, wanted, false);
}

const char *
fed_adapter_layer_difference(const json_t *config, const json_t *wanted)
{
	const char *const *key = layer_settings;

	while (key[1] != NULL && !differs(*key, config, wanted))
		key++;
	return *key;
}
