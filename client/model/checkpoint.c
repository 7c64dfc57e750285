/*
 * checkpoint.c
 *		A model as it lies on a disk: one safetensors file, or several with an index.
 *
 * Shards are mapped behind each other, so that all tensors have their place in
 * one piece of memory, and nothing is copied.
 */
#include "model/checkpoint.h"

#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/json.h"
#include "common/text.h"

#define FILE_END ".safetensors"
#define INDEX_END ".index.json"
#define MAX_INDEX ((size_t) 128 << 20)

typedef struct Checkpoint
{
	json_t	   *index;
	const json_t *places;		/* of the index: the file that each tensor is in */
	json_t	   *names;			/* of the files, each once: its number in files */
	FedModelFile *files;		/* mapped into one piece of memory */
	size_t		n;
	FedMapping	memory;
	json_t	   *metadata;		/* of all files; where they differ the first one counts */
} Checkpoint;

/* A tensor of the whole model, and where its data is. */
typedef struct Piece
{
	const FedTensor *tensor;
	uint64_t	at;
	size_t		order;
} Piece;

static bool
ends_with(const char *name, const char *end)
{
	size_t		len = strlen(name);

	return len >= strlen(end) && strcmp(name + len - strlen(end), end) == 0;
}

static bool
read_index(Checkpoint *all, const char *path, FedError *err)
{
	char	   *text = fed_text_read(path, MAX_INDEX, err);
	const char *tensor;
	json_t	   *file;
	bool		ok;

	all->index = text == NULL ? NULL : fed_json_parse(text, path, FED_ERR_LOCAL, err);
	free(text);
	if (all->index == NULL)
		return false;
	all->places = json_object_get(all->index, "weight_map");
	all->names = json_object();
	ok = json_object_size(all->places) > 0;
	json_object_foreach((json_t *) all->places, tensor, file)
	{
		const char *name = json_string_value(file);

		/* An index that comes from elsewhere must not choose among this machine's files. */
		ok = ok && name != NULL && name[0] != '\0' && strchr(name, '/') == NULL;
		if (ok && json_object_get(all->names, name) == NULL)
			ok = json_object_set_new(all->names, name, json_integer((json_int_t) all->n++)) == 0;
	}
	return ok || fed_error_set(err, FED_ERR_LOCAL, "\"%s\" is not a checkpoint index: \"weight_map\" must map each tensor"
							   " to a file in the same directory", path);
}

/* Maps and reads the files that lie beside the index. */
static bool
open_files(Checkpoint *all, const char *path, FedError *err)
{
	char	   *folder = fed_path_parent(path);
	char	  **paths = calloc(all->n, sizeof(char *));
	FedMapping *mappings = calloc(all->n, sizeof(FedMapping));
	const char *name;
	json_t	   *number;
	bool		ok;

	all->files = calloc(all->n, sizeof(FedModelFile));
	ok = folder != NULL && paths != NULL && mappings != NULL && all->files != NULL;
	json_object_foreach(all->names, name, number)
		ok = ok && (paths[json_integer_value(number)] = fed_path_join(folder, name)) != NULL;
	ok = (ok || fed_error_memory(err)) && fed_map_files(paths, all->n, mappings, &all->memory, err);
	for (size_t i = 0; ok && i < all->n; i++)
	{
		all->files[i].mapping = mappings[i];
		ok = fed_model_file_parse(paths[i], FED_ERR_LOCAL, &all->files[i], err);
	}
	for (size_t i = 0; paths != NULL && i < all->n; i++)
		free(paths[i]);
	free(paths);
	free(mappings);
	free(folder);
	return ok;
}

/* The number of the file in which the index has a tensor, or -1. */
static json_int_t
file_of(const Checkpoint *all, const char *tensor)
{
	const char *name = fed_json_text(all->places, tensor);

	return name == NULL ? -1 : json_integer_value(json_object_get(all->names, name));
}

static bool
check_places(const Checkpoint *all, FedError *err)
{
	const char *tensor;
	json_t	   *file;

	json_object_foreach((json_t *) all->places, tensor, file)
	{
		if (fed_model_find(all->files[file_of(all, tensor)].model, tensor) == NULL)
			return fed_error_set(err, FED_ERR_LOCAL, "tensor \"%s\" is missing from \"%s\", although the index lists it there",
								 tensor,
								 json_string_value(file));
	}
	return true;
}

/* Wide types first, as safetensors has them: so every tensor is aligned. */
static int
compare_pieces(const void *a, const void *b)
{
	const Piece *pa = a;
	const Piece *pb = b;
	unsigned	bits_a = fed_dtype_bits(pa->tensor->dtype);
	unsigned	bits_b = fed_dtype_bits(pb->tensor->dtype);

	if (bits_a != bits_b)
		return bits_a > bits_b ? -1 : 1;
	return pa->order < pb->order ? -1 : 1;
}

/* What the model consists of. A tensor that the index has in another file is left out here. */
static Piece *
list_pieces(const Checkpoint *all, size_t *n)
{
	size_t		most = 0;
	Piece	   *pieces;

	for (size_t i = 0; i < all->n; i++)
		most += all->files[i].model->n_tensors;
	pieces = calloc(most + 1, sizeof(Piece));
	*n = 0;
	for (size_t i = 0; pieces != NULL && i < all->n; i++)
	{
		const FedModelFile *file = &all->files[i];

		for (size_t k = 0; k < file->model->n_tensors; k++)
		{
			const FedTensor *tensor = &file->model->tensors[k];
			json_int_t	place = file_of(all, tensor->name);

			if (place < 0 || place == (json_int_t) i)
			{
				pieces[*n] = (Piece) {tensor, (uint64_t) (file->parts.data - all->memory.data) + tensor->begin, *n};
				(*n)++;
			}
		}
	}
	if (pieces != NULL)
		qsort(pieces, *n, sizeof(Piece), compare_pieces);
	return pieces;
}

static void
collect_metadata(Checkpoint *all)
{
	all->metadata = json_object();
	for (size_t i = 0; i < all->n; i++)
	{
		const FedSafetensors *parts = &all->files[i].parts;
		size_t		len;
		const char *text = fed_model_get_metadata(parts->header, parts->header_len, &len);
		json_t	   *own = text == NULL ? NULL : json_loadb(text, len, 0, NULL);

		if (own != NULL)
			json_object_update_missing(all->metadata, own);
		json_decref(own);
	}
}

/* The header of the one file that the model would be. malloc'd. */
static char *
compose_header(const Checkpoint *all, const Piece *pieces, size_t n, size_t *len, FedError *err)
{
	FedTensorSpec *specs = calloc(n + 1, sizeof(FedTensorSpec));
	FedMetadata *metadata = calloc(json_object_size(all->metadata) + 1, sizeof(FedMetadata));
	size_t		n_metadata = 0;
	FedModelError why = {.message = "out of memory"};
	const char *key;
	json_t	   *value;
	char	   *header = NULL;

	if (specs != NULL && metadata != NULL)
	{
		for (size_t i = 0; i < n; i++)
			specs[i] = (FedTensorSpec) {pieces[i].tensor->name, pieces[i].tensor->dtype, pieces[i].tensor->rank, pieces[i].tensor->shape};
		json_object_foreach(all->metadata, key, value)
			metadata[n_metadata++] = (FedMetadata) {key, json_string_value(value)};
		header = fed_model_compose_header(specs, n, metadata, n_metadata, len, &why);
	}
	if (header == NULL)
		fed_error_set(err, FED_ERR_LOCAL, "could not combine the files into one model: %s", why.message);
	free(metadata);
	free(specs);
	return header;
}

/* Makes out of the files one, which then owns the memory that they are mapped into. */
static bool
join(Checkpoint *all, FedModelFile *out, FedError *err)
{
	size_t		n;
	size_t		len = 0;
	Piece	   *pieces = list_pieces(all, &n);
	uint64_t	bytes = 0;

	if (pieces == NULL)
		return fed_error_memory(err);
	collect_metadata(all);
	out->composed = compose_header(all, pieces, n, &len, err);
	for (size_t i = 0; i < n; i++)
		bytes += pieces[i].tensor->end - pieces[i].tensor->begin;
	out->model = out->composed == NULL ? NULL : fed_model_parse(out->composed, len, bytes, NULL);
	for (size_t i = 0; out->model != NULL && i < n; i++)
	{
		FedTensor  *tensor = fed_model_find(out->model, pieces[i].tensor->name);

		tensor->end = pieces[i].at + (tensor->end - tensor->begin);
		tensor->begin = pieces[i].at;
	}
	free(pieces);
	if (out->model == NULL)
	{
		free(out->composed);
		return false;
	}
	out->parts = (FedSafetensors) {out->composed, len, all->memory.data, bytes};
	out->mapping = all->memory;
	all->memory = (FedMapping) {0};
	return true;
}

static bool
open_index(const char *path, FedModelFile *out, FedError *err)
{
	Checkpoint	all = {0};
	bool		ok;

	memset(out, 0, sizeof(*out));
	ok = read_index(&all, path, err) && open_files(&all, path, err) && check_places(&all, err) && join(&all, out, err);
	for (size_t i = 0; all.files != NULL && i < all.n; i++)
		fed_model_free(all.files[i].model);
	free(all.files);
	fed_unmap(&all.memory);
	json_decref(all.metadata);
	json_decref(all.names);
	json_decref(all.index);
	return ok;
}

/* Of a folder's names the only one that ends so; NULL if there are none or several. malloc'd. */
static char *
only_file(const char *folder, const char *end, int *n)
{
	DIR		   *dir = opendir(folder);
	const struct dirent *entry;
	char	   *found = NULL;

	*n = 0;
	while (dir != NULL && (entry = readdir(dir)) != NULL)
	{
		if (!ends_with(entry->d_name, end) || (*n)++ > 0)
			continue;
		found = fed_path_join(folder, entry->d_name);
	}
	if (dir != NULL)
		closedir(dir);
	if (*n != 1)
	{
		free(found);
		found = NULL;
	}
	return found;
}

/* The model in a folder, by the names that libraries give it. malloc'd. */
static char *
choose_in(const char *folder, FedError *err)
{
	static const char *const usual[] = {"model.safetensors", "model.safetensors.index.json", "adapter_model.safetensors"};
	char	   *path = NULL;
	int			n;

	for (size_t i = 0; i < sizeof(usual) / sizeof(*usual); i++)
	{
		path = fed_path_join(folder, usual[i]);
		if (path == NULL || access(path, F_OK) == 0)
			return path;
		free(path);
	}
	path = only_file(folder, FILE_END INDEX_END, &n);
	if (path == NULL)
		path = only_file(folder, FILE_END, &n);
	if (path == NULL && n > 1)
		fed_error_set(err, FED_ERR_LOCAL, "\"%s\" contains %d safetensors files but no index; specify one of the files", folder, n);
	else if (path == NULL)
		fed_error_set(err, FED_ERR_LOCAL, "\"%s\" contains no safetensors file", folder);
	return path;
}

/* A shard is a valid file by itself, so only its name shows that it is not the whole model. */
static bool
is_whole(const char *path, FedError *err)
{
	const char *slash = strrchr(path, '/');
	const char *of = strstr(slash == NULL ? path : slash, "-of-");
	int			n,
				end = 0;

	if (of == NULL || sscanf(of, "-of-%5d" FILE_END "%n", &n, &end) != 1 || end == 0 || n <= 1)
		return true;
	fed_error_set(err, FED_ERR_LOCAL, "\"%s\" is one of %d shards of a model; specify their index or its folder",
				  path, n);
	return false;
}

char *
fed_checkpoint_path(const char *path, FedError *err)
{
	struct stat st;

	return stat(path, &st) == 0 && S_ISDIR(st.st_mode) ? choose_in(path, err) : strdup(path);
}

bool
fed_checkpoint_open(const char *path, FedModelFile *out, FedError *err)
{
	char	   *chosen = fed_checkpoint_path(path, err);
	bool		ok = chosen != NULL;

	if (ok && ends_with(chosen, INDEX_END))
		ok = open_index(chosen, out, err);
	else if (ok)
		ok = is_whole(chosen, err) && fed_model_file_open(chosen, FED_ERR_LOCAL, out, err);
	free(chosen);
	return ok;
}
