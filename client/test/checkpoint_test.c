/*
 * checkpoint_test.c
 *		A model in several files is read as if it were in one.
 */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "check.h"
#include "model/checkpoint.h"

#define TENSOR(name, dtype, shape, begin, end) \
	"\"" name "\":{\"dtype\":\"" dtype "\",\"shape\":" shape ",\"data_offsets\":[" #begin "," #end "]}"
#define INDEX "model.safetensors.index.json"

static char dir[] = "/tmp/fed-checkpoint-XXXXXX";

static char *
in_dir(const char *name)
{
	static char path[128];

	snprintf(path, sizeof(path), "%s/%s", dir, name);
	return path;
}

static void
put(const char *name, const char *text)
{
	if (!fed_write_file(in_dir(name), text, strlen(text), NULL))
		exit(1);
}

/* A file whose data section has len bytes: first, first + 1, ... */
static void
put_model(const char *name, const char *header, uint8_t first, size_t len)
{
	int			fd = fed_replace_begin(in_dir(name), NULL);
	uint64_t	at;
	bool		ok = fd >= 0 && fed_model_file_write_header(fd, "", header, strlen(header), &at, NULL);

	for (size_t i = 0; ok && i < len; i++)
		ok = fed_write_at(fd, &(uint8_t) {(uint8_t) (first + i)}, 1, at + i, "", NULL);
	if (!ok || !fed_replace_finish(fd, in_dir(name), NULL))
		exit(1);
}

/* Two files; "c" is also in the one that the index does not name for it. */
static void
put_checkpoint(void)
{
	put_model("one", "{\"__metadata__\":{\"format\":\"mlx\"}," TENSOR("b", "I8", "[3]", 0, 3) "," TENSOR("c", "U8", "[2]", 3, 5) "}", 10, 5);
	put_model("two", "{\"__metadata__\":{\"format\":\"pt\",\"x\":\"1\"}," TENSOR("a", "F32", "[1]", 0, 4) "," TENSOR("c", "U8", "[2]", 4, 6)
			  "," TENSOR("unlisted", "U8", "[]", 6, 7) "}", 20, 7);
	put(INDEX, "\xef\xbb\xbf{\"metadata\": {\"total_size\": 9}, \"weight_map\": {\"b\": \"one\", \"a\": \"two\", \"c\": \"one\"}}");
}

static bool
has(const FedModelFile *file, const char *name, uint8_t first, size_t len)
{
	const FedTensor *tensor = fed_model_find(file->model, name);
	bool		same = tensor != NULL && tensor->end - tensor->begin == len;

	for (size_t i = 0; same && i < len; i++)
		same = file->parts.data[tensor->begin + i] == first + i;
	return same;
}

static void
test_reading(void)
{
	FedModelFile file;
	FedError	err = {0};
	uint8_t		frozen[6];
	FedModel   *alone;

	put_checkpoint();
	if (!check(fed_checkpoint_open(in_dir(INDEX), &file, &err), "an index is opened"))
	{
		printf("# %s\n", err.message);
		return;
	}
	check(file.model->n_tensors == 4 && has(&file, "a", 20, 4) && has(&file, "b", 10, 3) && has(&file, "c", 13, 2) && has(&file, "unlisted", 26, 1),
		  "every tensor is where the index has it");
	fed_model_read_frozen(file.model, file.parts.data, 0, sizeof(frozen), frozen);
	check(memcmp(frozen, "\12\13\14\15\16\32", 6) == 0, "the data is read as that of one file");
	alone = fed_model_parse(file.parts.header, file.parts.header_len, file.parts.data_bytes, &(FedModelError) {0});
	check(alone != NULL && file.parts.data_bytes == 10 && fed_model_find(alone, "a")->begin == 0 &&
		  strstr(file.parts.header, "{\"format\":\"mlx\",\"x\":\"1\"}") != NULL, "and described as such, with the metadata of all");
	fed_model_free(alone);
	fed_model_file_close(&file);
	check(fed_checkpoint_open(dir, &file, &err) && file.model->n_tensors == 4, "a folder stands for the index in it");
	fed_model_file_close(&file);
	put_model("model.safetensors", "{" TENSOR("w", "U8", "[]", 0, 1) "}", 1, 1);
	check(fed_checkpoint_open(dir, &file, &err) && file.model->n_tensors == 1, "or for the one file");
	fed_model_file_close(&file);
	unlink(in_dir("model.safetensors"));
}

static bool
refuses(const char *index, const char *words)
{
	FedModelFile file;
	FedError	err = {0};
	bool		refused;

	put(INDEX, index);
	refused = !fed_checkpoint_open(in_dir(INDEX), &file, &err) && strstr(err.message, words) != NULL;
	if (!refused)
		printf("# %s\n", err.message);
	return refused;
}

static void
test_refusals(void)
{
	FedModelFile file;
	FedError	err = {0};

	check(refuses("{}", "is not a checkpoint index") && refuses("{\"weight_map\": {\"a\": 1}}", "is not a checkpoint index") && refuses("nonsense", "not valid JSON"),
		  "what is no index is refused");
	check(refuses("{\"weight_map\": {\"a\": \"../two\"}}", "file in the same directory"), "so is one that points elsewhere");
	check(refuses("{\"weight_map\": {\"a\": \"two\", \"b\": \"three\"}}", "three\": No such file"), "a file that is missing is named");
	check(refuses("{\"weight_map\": {\"a\": \"two\", \"b\": \"two\"}}", "tensor \"b\" is missing from \"two\""), "so is a tensor");
	put("three", "version https://git-lfs.github.com/spec/v1\noid sha256:0\nsize 1\n");
	check(refuses("{\"weight_map\": {\"a\": \"two\", \"b\": \"three\"}}", "three\" is not a safetensors file: it is a Git LFS pointer"),
		  "and what is no model");
	unlink(in_dir(INDEX));
	check(!fed_checkpoint_open(dir, &file, &err) && strstr(err.message, "contains no safetensors file") != NULL, "a folder without a model has none");
	put_model("x.safetensors", "{}", 0, 0);
	put_model("y.safetensors", "{}", 0, 0);
	check(!fed_checkpoint_open(dir, &file, &err) && strstr(err.message, "contains 2 safetensors files") != NULL, "one of several is not guessed");
	put_model("m-00001-of-00002.safetensors", "{}", 0, 0);
	check(!fed_checkpoint_open(in_dir("m-00001-of-00002.safetensors"), &file, &err) &&
		  strstr(err.message, "is one of 2 shards") != NULL, "a shard is not taken for the model");
}

int
main(void)
{
	if (mkdtemp(dir) == NULL)
		return 1;
	test_reading();
	test_refusals();
	fed_remove_tree(dir);
	return checks_done();
}
