/*
 * spool_test.c
 *		A kept update comes back as it was, or not at all.
 */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "check.h"
#include "common/hasher.h"
#include "common/slices.h"
#include "round/spool.h"

/* The record of a kept update, with one more member. */
static bool
save_with(const char *dir, const uint8_t *digest, const char *member)
{
	char		hex[2 * FED_SHA256_BYTES + 1];
	char		text[512];
	char	   *path = fed_path_join(dir, "spool.json");
	bool		ok;

	fed_hex_encode(digest, FED_SHA256_BYTES, hex);
	snprintf(text, sizeof(text), "{\"round_id\": 7, \"session_id\": \"x\", \"evaluation\": false, \"digest\": \"%s\","
			 " \"num_samples\": 12, \"metrics\": \"{}\"%s}", hex, member);
	ok = fed_write_file(path, text, strlen(text), NULL);
	free(path);
	return ok;
}

/* Whose it is: each difference is enough. */
static void
test_owner(const FedSpool *spool, const FedOwner *owner, const FedTask *task)
{
	FedOwner	other = {"isl-b", "7000/5"};
	FedOwner	copy = {"isl-a", "7001/5"};
	FedOwner	old = {"isl-a", ""};
	FedTask		changed = *task;

	check(fed_spool_is_for(spool, owner, task), "it is the result of its task");
	check(fed_spool_is_for(spool, &old, task), "also if the server does not say which it is");
	check(!fed_spool_is_for(spool, &other, task), "it is not another Island's");
	check(!fed_spool_is_for(spool, &copy, task), "nor for a copy of the server");
	changed.session_id[0] = '1';
	check(!fed_spool_is_for(spool, owner, &changed), "nor for a round of another session");
	changed = *task;
	changed.model_digest[0] = 1;
	check(!fed_spool_is_for(spool, owner, &changed), "nor for another model");
}

static bool
is_over(void *arg, const char *session_id)
{
	return strcmp(session_id, "x") == 0 && *(bool *) arg;
}

/* The model lies beside the result that was made from it. */
static void
test_end(const char *dir, const uint8_t *digest)
{
	char	   *model = fed_spool_model_path(dir);
	bool		over = false;

	check(save_with(dir, digest, "") && fed_write_file(model, "m", 1, NULL), "a result is kept");
	fed_spool_forget(dir, is_over, &over);
	check(access(model, F_OK) == 0, "with its model, as long as the session may ask for them");
	over = true;
	fed_spool_forget(dir, is_over, &over);
	check(access(model, F_OK) != 0 && !fed_spool_load(dir, NULL, NULL, &(FedSpool) {0}), "and no longer");
	(void) fed_write_file(model, "m", 1, NULL);
	fed_spool_forget(dir, is_over, &over);
	check(access(model, F_OK) != 0, "a model of which nothing came goes, too");
	free(model);
}

int
main(void)
{
	char		dir[] = "/tmp/fed-spool-XXXXXX";
	FedOwner	owner = {"isl-a", "7000/5"};
	FedTask		task = {.round_id = 7, .session_id = "00000000-0000-0000-0000-000000000000"};
	float		delta[3] = {1, -2, 0.5f};
	uint8_t		digest[FED_SHA256_BYTES];
	FedError	err = {0};
	FedSpool	spool;
	char	   *path;
	uint8_t    *hashes;

	if (mkdtemp(dir) == NULL)
		return 1;
	path = fed_spool_delta_path(dir);
	check(!fed_spool_load(dir, NULL, NULL, &spool), "nothing is kept at first");
	check(fed_hash_vector((uint8_t *) delta, sizeof(delta), digest, NULL, &err) &&
		  fed_write_file(path, delta, sizeof(delta), &err), "a delta is written");
	check(!fed_spool_load(dir, NULL, NULL, &spool), "a delta without its record is none");
	check(fed_spool_save(dir, &owner, &task, FED_ENCODING_F16, digest, 12, "{}", &err), "the record makes it one");
	check(fed_spool_load(dir, NULL, NULL, &spool) && spool.round_id == 7 && spool.num_samples == 12 &&
		  spool.delta.len == sizeof(delta) && memcmp(spool.delta.data, delta, sizeof(delta)) == 0, "it comes back as it was");
	check(spool.encoding == FED_ENCODING_F16, "with its encoding");
	test_owner(&spool, &owner, &task);
	fed_spool_close(&spool);
	check(save_with(dir, digest, "") && fed_spool_load(dir, NULL, NULL, &spool) && spool.encoding == FED_ENCODING_F32,
		  "kept by a program that had no other, it is float32");
	snprintf(task.session_id, sizeof(task.session_id), "x");
	check(fed_spool_is_for(&spool, &owner, &task), "and belongs to whoever has the directory");
	fed_spool_close(&spool);
	check(save_with(dir, digest, ", \"encoding\": \"f8\"") && !fed_spool_load(dir, NULL, NULL, &spool), "in an encoding that nobody knows it is none");
	hashes = fed_hash_slices((uint8_t *) delta, sizeof(delta), NULL, &err);
	check(save_with(dir, digest, "") && fed_spool_load(dir, hashes, NULL, &spool) && memcmp(spool.hashes, hashes, FED_SHA256_BYTES) == 0,
		  "who has made it knows its hashes");
	fed_spool_close(&spool);
	hashes[0] ^= 1;
	check(!fed_spool_load(dir, hashes, NULL, &spool), "others belong to something else");
	free(hashes);
	delta[1] = 3;
	check(fed_write_file(path, delta, sizeof(delta), &err) && !fed_spool_load(dir, NULL, NULL, &spool), "a damaged one does not");
	check(fed_spool_peek(dir, &spool) && spool.round_id == 7 && spool.delta.data == NULL, "its record can be read without it");
	fed_spool_close(&spool);
	fed_spool_drop(dir);
	check(access(path, F_OK) != 0, "it is gone when dropped");
	test_end(dir, digest);
	free(path);
	fed_remove_tree(dir);
	return checks_done();
}
