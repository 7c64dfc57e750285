/*
 * foreign.c
 *		Names files that people take for safetensors files.
 *
 * A model's page offers several formats, and a clone without Git LFS has small
 * texts in the place of all of them.
 */
#include "core/model/internal.h"

#include <string.h>

#define ENTRY_NAME 30			/* in a zip archive's first header, after 2 bytes of length at 26 */
#define WEB_PAGE "it is a web page, not a model; download the file again, logging in first if necessary"
#define JSON_TEXT "it is JSON text, not a model"

static const struct
{
	const char *magic;
	size_t		len;
	const char *words;
}			kinds[] = {
	{"version https://git-lfs.github.com/", 35,
	"it is a Git LFS pointer, not a model; run \"git lfs pull\" to fetch the model"},
	{"GGUF", 4,
	"it is a GGUF file; import the safetensors files that it was converted from"},
	{"\x89HDF\r\n\x1a\n", 8,
	"it is an HDF5 file; save the weights with safetensors and import that file"},
	{"<!DOCTYPE", 9, WEB_PAGE},
	{"<!doctype", 9, WEB_PAGE},
	{"<html", 5, WEB_PAGE},
	{"{\"", 2, JSON_TEXT},
	{"{\n", 2, JSON_TEXT}
};

static const char pickle[] =
"it is a pickle (PyTorch's .bin, .pt, .ckpt), which can run code when it is read;"
" convert it: safetensors.torch.save_file(torch.load(FILE, weights_only=True), \"model.safetensors\")";

/* By the name of the first entry. */
static const char *
describe_zip(const uint8_t *file, uint64_t file_len)
{
	size_t		len = file[26] | (size_t) file[27] << 8;
	const char *name = (const char *) file + ENTRY_NAME;

	if (len <= file_len - ENTRY_NAME && len >= 8 && memcmp(name + len - 8, "data.pkl", 8) == 0)
		return pickle;
	if (len <= file_len - ENTRY_NAME && len >= 4 && memcmp(name + len - 4, ".npy", 4) == 0)
		return "it is a NumPy archive (.npz); convert it: safetensors.numpy.save_file(dict(numpy.load(FILE)), \"model.safetensors\")";
	return "it is a zip archive; unpack it and import the safetensors file in it";
}

const char *
fed_foreign_file(const uint8_t *file, uint64_t file_len)
{
	/* Where a header begins, its length may look like anything. */
	if (file_len <= 8 || memchr("{ \t\r\n", file[8], 5) != NULL)
		return NULL;
	for (size_t i = 0; i < sizeof(kinds) / sizeof(*kinds); i++)
	{
		if (file_len >= kinds[i].len && memcmp(file, kinds[i].magic, kinds[i].len) == 0)
			return kinds[i].words;
	}
	if (file_len > ENTRY_NAME && memcmp(file, "PK\3\4", 4) == 0)
		return describe_zip(file, file_len);
	/* Protocols 2 to 5 of pickle, and then never a number below 2^16. */
	if (file[0] == 0x80 && file[1] >= 2 && file[1] <= 5 && (file[2] | file[3]) != 0)
		return pickle;
	return NULL;
}
