/*
 * adapter.c
 *		Fits a PEFT adapter to the workload into which it is imported.
 *
 * Islands receive only tensors, and load them into an adapter that they have built with the workload's settings.
 * Exports take the settings from the file's metadata, which every trained version inherits from its import.
 */
#include "model/adapter.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/log.h"
#include "common/text.h"
#include "model/adapter_config.h"
#include "model/checkpoint.h"

#define CONFIG_FILE "adapter_config.json"
#define PEFT_PREFIX "base_model."
#define MISMATCH "the adapter does not match the workload: "
#define MERGE_HINT "merge the adapter into its base with PEFT's merge_and_unload(), and use that as a workload's base"
/* In a file's metadata: the settings that the workload's Islands use. */
#define WORKLOAD_KEY "adapter_config"
/* The settings that came with an import into a workload that states none. They do not bind later imports. */
#define IMPORTED_KEY "imported_adapter_config"

/* Each member is NULL if the workload has no such thing. */
typedef struct Workload
{
	json_t	   *training;		/* only that of a built-in recipe */
	json_t	   *config;			/* of the current version */
	FedManifest *manifest;
} Workload;

static json_t *
config_in(const char *header, size_t header_len, const char *key)
{
	size_t		len;
	const char *text = fed_model_get_metadata(header, header_len, &len);
	json_t	   *metadata = text == NULL ? NULL : json_loadb(text, len, 0, NULL);
	const char *stored = fed_json_text(metadata, key);
	json_t	   *config = stored == NULL ? NULL : fed_json_parse(stored, key, FED_ERR_LOCAL, &(FedError) {0});

	json_decref(metadata);
	return config;
}

/* Leaves *config NULL unless the model is the file that PEFT would load with a config beside it. */
static bool
read_config_file(const char *path, json_t **config, FedError *err)
{
	char	   *chosen = fed_checkpoint_path(path, err);
	char	   *folder = chosen == NULL ? NULL : fed_path_parent(chosen);
	char	   *file = folder == NULL ? NULL : fed_path_join(folder, CONFIG_FILE);
	const char *slash = chosen == NULL ? NULL : strrchr(chosen, '/');
	bool		ok = file != NULL;

	if (!ok)
		fed_error_memory(err);
	else if (strcmp(slash == NULL ? chosen : slash + 1, "adapter_model.safetensors") == 0 && access(file, F_OK) == 0)
	{
		char	   *text = fed_text_read(file, FED_MODEL_MAX_METADATA, err);

		ok = text != NULL && (*config = fed_json_parse(text, file, FED_ERR_LOCAL, err)) != NULL;
		free(text);
	}
	free(file);
	free(folder);
	free(chosen);
	return ok;
}

static bool
store_config(FedModelFile *file, const char *key, const json_t *config, FedError *err)
{
	FedModelError why = {.message = "out of memory"};
	char	   *text = fed_json_shortest(config);
	char	   *header = NULL;
	size_t		len = 0;

	if (text != NULL)
		header = fed_model_set_metadata(file->parts.header, file->parts.header_len, key, &(FedMetadata) {key, text}, 1,
										&len, &why);
	free(text);
	if (header == NULL)
		return fed_error_set(err, FED_ERR_LOCAL, "could not store the adapter's settings: %s", why.message);
	free(file->composed);
	file->parts.header = file->composed = header;
	file->parts.header_len = len;
	return true;
}

static bool
read_recipe(FedTransport *t, int64_t id, Workload *workload, FedError *err)
{
	json_t	   *rows;

	if (!fed_list_rows(t, &(FedListing) {"workloads", "id,training", "id"}, &rows, err))
		return false;
	for (size_t i = 0; i < json_array_size(rows); i++)
	{
		const json_t *row = json_array_get(rows, i);
		json_t	   *training = json_object_get(row, "training");
		const char *recipe = fed_json_text(training, "recipe");

		/* A custom recipe is named MODULE:CLASS. */
		if (json_integer_value(json_object_get(row, "id")) == id && recipe != NULL && strchr(recipe, ':') == NULL)
			workload->training = json_incref(training);
	}
	json_decref(rows);
	return true;
}

static bool
read_current_version(FedTransport *t, int64_t id, Workload *workload, FedError *err)
{
	FedBytes	header = {0};
	int64_t		version_id;

	if (!fed_find_version(t, id, -1, &version_id, err))
		return strcmp(err->sqlstate, "P0002") == 0;
	if (!fed_model(t, version_id, &workload->manifest, err) || !fed_model_header(t, version_id, &header, err))
		return false;
	workload->config = config_in((const char *) header.data, header.len, WORKLOAD_KEY);
	fed_bytes_free(&header);
	/* A stored version can have settings that contradict the recipe. The recipe's settings then apply. */
	if (workload->training != NULL && fed_adapter_scale(workload->config) != FED_RECIPE_SCALE)
	{
		json_decref(workload->config);
		workload->config = NULL;
	}
	return true;
}

static bool
has_peft_name(const char *tensor)
{
	return strncmp(tensor, PEFT_PREFIX, strlen(PEFT_PREFIX)) == 0;
}

static bool
check_settings(json_t *config, const Workload *workload, FedError *err)
{
	const char *key = fed_adapter_difference(config, workload->config, workload->training != NULL);
	char	   *own;
	char	   *wanted;

	if (key == NULL)
		return true;
	own = json_dumps(json_object_get(config, key), JSON_ENCODE_ANY);
	wanted = json_dumps(json_object_get(workload->config, key), JSON_ENCODE_ANY);
	fed_error_set(err, FED_ERR_LOCAL, MISMATCH "its setting \"%.80s\" is %.200s, but the workload's is %.200s", key,
				  own != NULL ? own : "not set", wanted != NULL ? wanted : "not set");
	if (workload->training == NULL)
		fed_error_hint(err, "import it into a new workload, whose Islands use the adapter's settings");
	else if (strcmp(key, "r") == 0 && own != NULL)
		fed_error_hint(err, "create a workload with --option rank=%.20s", own);
	else
		fed_error_hint(err, MERGE_HINT);
	free(own);
	free(wanted);
	return false;
}

/* Both lists are sorted by name. The coordinator compares the shapes. */
static bool
check_tensors(const FedModel *model, const json_t *config, const Workload *workload, FedError *err)
{
	const FedManifest *wanted = workload->manifest;
	size_t		i = 0;
	bool		is_missing;

	while (i < model->n_tensors && i < wanted->n_tensors &&
		   strcmp(model->tensors[i].name, wanted->tensors[i].spec.name) == 0)
		i++;
	if (i == model->n_tensors && i == wanted->n_tensors)
		return true;
	is_missing = i < wanted->n_tensors && fed_model_find(model, wanted->tensors[i].spec.name) == NULL;
	if (is_missing && strstr(wanted->tensors[i].spec.name, ".federated_correction.") != NULL)
	{
		fed_error_set(err, FED_ERR_LOCAL, MISMATCH "it lacks the correction that was fitted on the public examples");
		fed_error_hint(err, "import a version that was exported as NAME.safetensors, or " MERGE_HINT);
		return false;
	}
	fed_error_set(err, FED_ERR_LOCAL, MISMATCH "it %s tensor \"%.300s\", so its setting \"%s\" or its base differs",
				  is_missing ? "lacks the" : "has the additional",
				  is_missing ? wanted->tensors[i].spec.name : model->tensors[i].name,
				  fed_adapter_layer_difference(config, workload->config));
	if (workload->training != NULL)
		fed_error_hint(err, "create a workload whose --option target_modules names its layers, or " MERGE_HINT);
	return false;
}

/* Makes a file of zeros in memory, with the tensors of model in the dtypes that the workload has, if any. */
static bool
allocate_like(const FedModel *model, const FedManifest *wanted, FedModelFile *out, FedError *err)
{
	FedTensorSpec *specs = calloc(model->n_tensors + 1, sizeof(FedTensorSpec));
	uint64_t	bytes = 0;
	size_t		len = 0;
	void	   *data;

	if (specs == NULL)
		return fed_error_memory(err);
	for (size_t i = 0; i < model->n_tensors; i++)
	{
		const FedTensor *tensor = &model->tensors[i];
		FedDtype	dtype = wanted != NULL ? wanted->tensors[i].spec.dtype : FED_DTYPE_F32;

		if (!fed_dtype_is_trainable(tensor->dtype) || !fed_dtype_is_trainable(dtype))
		{
			free(specs);
			return fed_error_set(err, FED_ERR_LOCAL, MISMATCH "tensor \"%.300s\" cannot be converted from %s to %s",
								 tensor->name, fed_dtype_name(tensor->dtype), fed_dtype_name(dtype));
		}
		specs[i] = (FedTensorSpec) {tensor->name, dtype, tensor->rank, tensor->shape};
		bytes += tensor->count * (fed_dtype_bits(dtype) / 8);
	}
	out->composed = fed_model_compose_header(specs, model->n_tensors, NULL, 0, &len, NULL);
	free(specs);
	out->model = out->composed == NULL ? NULL : fed_model_parse(out->composed, len, bytes, NULL);
	if (out->model == NULL)
		return fed_error_memory(err);
	data = mmap(NULL, (size_t) bytes + 1, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	if (data == MAP_FAILED)
		return fed_error_memory(err);
	out->mapping = (FedMapping) {data, bytes + 1};
	out->parts = (FedSafetensors) {out->composed, len, data, bytes};
	return true;
}

static void
copy_tensor(const FedModelFile *from, const FedTensor *tensor, double factor, FedModelFile *to)
{
	float		values[4096];
	const size_t capacity = sizeof(values) / sizeof(*values);

	for (uint64_t done = 0; done < tensor->count; done += capacity)
	{
		size_t		n = tensor->count - done < capacity ? (size_t) (tensor->count - done) : capacity;

		fed_model_read_vector(from->model, from->parts.data, tensor->vector_offset + done, n, values);
		for (size_t i = 0; i < n; i++)
			values[i] = (float) (factor * values[i]);
		fed_model_write_vector(to->model, to->mapping.data, tensor->vector_offset + done, n, values);
	}
}

/* LoRA adds scale * B * A to a layer's weight, so B can absorb the ratio of two scales. */
static bool
convert(FedModelFile *file, const FedManifest *wanted, double factor, FedError *err)
{
	FedModelFile converted = {0};

	if (!allocate_like(file->model, wanted, &converted, err))
	{
		fed_model_file_close(&converted);
		return false;
	}
	for (size_t i = 0; i < file->model->n_tensors; i++)
	{
		const FedTensor *tensor = &file->model->tensors[i];

		copy_tensor(file, tensor, strstr(tensor->name, ".lora_B.") != NULL ? factor : 1, &converted);
	}
	fed_model_file_close(file);
	*file = converted;
	if (factor != 1)
		fed_log_info("multiplied lora_B by %g, so that the workload's lora_alpha gives the same outputs", factor);
	return true;
}

/* PEFT records only a name or path, so this cannot be more than a warning. */
static void
warn_of_other_base(const json_t *config, const json_t *training)
{
	const char *own = fed_json_text(config, "base_model_name_or_path");
	const char *wanted = fed_json_text(json_object_get(training, "base"), "name");
	const char *slash = wanted == NULL ? NULL : strrchr(wanted, '/');
	const char *name = slash == NULL ? wanted : slash + 1;
	const char *found;

	if (own == NULL || name == NULL || *name == '\0')
		return;
	for (found = strstr(own, name); found != NULL; found = strstr(found + 1, name))
	{
		if (found[strlen(name)] == '\0' || found[strlen(name)] == '/')
			return;
	}
	fed_log_warning("the adapter was trained on \"%.200s\", but the workload's base model is \"%.200s\";"
					" unless both have the same weights, its outputs will differ", own, wanted);
}

/* is_stored says that config is the one in the file's WORKLOAD_KEY. */
static bool
fit_to_recipe(FedModelFile *file, json_t *config, bool is_stored, Workload *workload, FedError *err)
{
	const FedManifest *wanted = workload->manifest;
	double		factor = fed_adapter_scale(config) / FED_RECIPE_SCALE;
	bool		must_convert = factor != 1;

	if (wanted != NULL && wanted->n_tensors > 0 && !has_peft_name(wanted->tensors[0].spec.name))
	{
		fed_error_set(err, FED_ERR_LOCAL, MISMATCH "the model of its recipe \"%.80s\" is not a PEFT adapter",
					  fed_json_text(workload->training, "recipe"));
		return fed_error_hint(err, MERGE_HINT);
	}
	if (!isfinite(factor))
		return fed_error_set(err, FED_ERR_LOCAL, "the adapter's settings are invalid: \"r\" must be a positive integer,"
							 " \"lora_alpha\" a number, and \"use_rslora\" true or false");
	if (workload->config == NULL && (workload->config = fed_adapter_recipe_config(config)) == NULL)
		return fed_error_memory(err);
	if (!check_settings(config, workload, err))
		return false;
	if (wanted != NULL && !check_tensors(file->model, config, workload, err))
		return false;
	for (size_t i = 0; wanted != NULL && i < wanted->n_tensors; i++)
		must_convert |= wanted->tensors[i].spec.dtype != file->model->tensors[i].dtype;
	if (is_stored && !must_convert)
		return true;
	warn_of_other_base(config, workload->training);
	if (must_convert && !convert(file, wanted, factor, err))
		return false;
	return store_config(file, WORKLOAD_KEY, workload->config, err);
}

/* stored is the config in the file's WORKLOAD_KEY, and given one that came with it otherwise. Either may be NULL. */
static bool
fit(FedModelFile *file, json_t *stored, json_t *given, Workload *workload, FedError *err)
{
	if (stored == NULL && given == NULL)
	{
		if (workload->config != NULL || workload->training != NULL)
			fed_log_warning("the adapter has no " CONFIG_FILE ", so it gets the workload's lora_alpha and other"
							" settings; to have them checked, import the folder that PEFT has saved");
		return workload->config == NULL || store_config(file, WORKLOAD_KEY, workload->config, err);
	}
	if (workload->training != NULL)
		return fit_to_recipe(file, given != NULL ? given : stored, given == NULL, workload, err);
	/* Without a recipe, Server.publish() is how the owner changes the workload's settings. */
	if (stored != NULL && (given == NULL || fed_adapter_difference(given, stored, false) == NULL))
		return true;
	if (workload->config == NULL)
		return store_config(file, stored != NULL ? WORKLOAD_KEY : IMPORTED_KEY, given, err);
	return check_settings(given, workload, err) && check_tensors(file->model, given, workload, err) &&
		store_config(file, WORKLOAD_KEY, workload->config, err);
}

bool
fed_adapter_fit(FedTransport *t, int64_t workload_id, const char *path, FedModelFile *file, FedError *err)
{
	Workload	workload = {0};
	json_t	   *stored = config_in(file->parts.header, file->parts.header_len, WORKLOAD_KEY);
	json_t	   *given = NULL;
	bool		has_peft_names = file->model->n_tensors > 0 && has_peft_name(file->model->tensors[0].name);
	bool		ok = read_config_file(path, &given, err);

	if (stored == NULL && given == NULL)
		given = config_in(file->parts.header, file->parts.header_len, IMPORTED_KEY);
	if (ok && (stored != NULL || given != NULL || has_peft_names))
		ok = read_recipe(t, workload_id, &workload, err) && read_current_version(t, workload_id, &workload, err) &&
			fit(file, stored, given, &workload, err);
	fed_manifest_free(workload.manifest);
	json_decref(workload.config);
	json_decref(workload.training);
	json_decref(given);
	json_decref(stored);
	return ok;
}
