/*
 * used_models.c
 *		The models of a session for which this Island has quantised an update.
 */
#include "masks/used_models.h"

#include <stdlib.h>
#include <string.h>

#include "common/fault.h"
#include "common/file.h"
#include "masks/append_file.h"

#define FILE_NAME "made"

typedef struct Search
{
	const uint8_t *base;
	bool		found;
} Search;

static bool
look_at(void *arg, const char *line)
{
	Search	   *search = arg;
	char		hex[FED_SHA256_HEX + 1];
	uint8_t		base[FED_SHA256_BYTES];

	if (strlen(line) != FED_SHA256_HEX + 1)
		return false;
	memcpy(hex, line, FED_SHA256_HEX);
	hex[FED_SHA256_HEX] = '\0';
	if (!fed_hex_decode(hex, base, sizeof(base)))
		return false;
	search->found = search->found || memcmp(base, search->base, sizeof(base)) == 0;
	return true;
}

static bool
find(const char *path, const uint8_t *base, bool *found, FedError *err)
{
	Search		search = {.base = base};
	bool		ok = fed_append_file_read(path, "models that this Island has quantized an update for", look_at, &search, err);

	*found = search.found;
	return ok;
}

bool
fed_used_models_find(const char *dir, const uint8_t base[FED_SHA256_BYTES], bool *found, FedError *err)
{
	char	   *path = fed_path_join(dir, FILE_NAME);
	bool		ok = path == NULL ? fed_error_memory(err) : find(path, base, found, err);

	free(path);
	return ok;
}

bool
fed_used_models_add(const char *dir, const uint8_t base[FED_SHA256_BYTES], FedError *err)
{
	char	   *path = fed_path_join(dir, FILE_NAME);
	char		line[FED_SHA256_HEX + 2];
	bool		there;
	bool		ok = path != NULL || fed_error_memory(err);

	fed_hex_encode(base, FED_SHA256_BYTES, line);
	strcpy(line + FED_SHA256_HEX, "\n");
	ok = ok && find(path, base, &there, err) && fed_alive("made", err) && fed_append_file_add(path, there ? NULL : line, err) &&
		fed_alive("made", err);
	free(path);
	return ok;
}
