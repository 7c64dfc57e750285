/*
 * cmd_base.c
 *		fed base download and upload, and fed workload cancel-upload.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "commands.h"
#include "common/json.h"
#include "common/log.h"
#include "login.h"
#include "model/base.h"
#include "model/upload.h"
#include "server/sender.h"
#include "server/workload.h"

/* Seconds for which a transfer waits for a coordinator that restarts. */
#define PATIENCE 60

static const char download_usage[] =
"usage: fed base download WORKLOAD DIR [--version N]\n"
"  Downloads the files of a workload's base model, and verifies their SHA-256. fed join does this itself.\n"
"  After an interruption, run the same command again to resume.\n"
"  --version N           download the base on which this model version was trained\n"
FED_COMMON_USAGE;

static const char upload_usage[] =
"usage: fed base upload WORKLOAD DIR\n"
"  Uploads the files that a workload records as its base model. For a recipe, use fed workload upload-base.\n"
"  After an interruption, run the same command again to resume.\n"
FED_COMMON_USAGE;

static const char cancel_usage[] =
"usage: fed workload cancel-upload WORKLOAD\n"
"  Cancels the unfinished upload of a base model and unfinished imports, and frees their space on the coordinator.\n"
"  Complete bases and model versions are kept.\n"
FED_COMMON_USAGE;

typedef struct Progress
{
	const char *phase;
	bool		json;
	int			percent;		/* last shown */
} Progress;

/* Shows each new percentage on a terminal, or as an event for programs. */
static bool
show_progress(void *arg, uint64_t done, uint64_t total, FedError *err)
{
	Progress   *p = arg;
	int			percent = done >= total ? 100 : (int) (100 * done / total);

	if (percent == p->percent)
		return true;
	p->percent = percent;
	if (p->json)
		fed_log_event("progress", json_pack("{s:s,s:i}", "phase", p->phase, "percent", percent),
					  "%s: %d %% of %.1f MB", p->phase, percent, (double) total / 1e6);
	else if (isatty(STDERR_FILENO))
		fprintf(stderr, "\r%s: %3d %% of %.1f MB%s", p->phase, percent, (double) total / 1e6,
				percent == 100 ? "\n" : "");
	/* The program that read the events was killed, so nobody waits for this transfer. */
	return !ferror(stdout) || fed_error_stopped(err);
}

#define PROGRESS(phase, json) (&(FedStep) {show_progress, &(Progress) {(phase), (json), -1}})

/* version < 0: the workload's present base. */
static bool
find_base(FedTransport *t, const char *workload, int64_t version, FedBaseManifest *out, FedError *err)
{
	const FedNamedCall call = {"base", version < 0 ? 1 : 2,
	{FED_TEXT("workload", workload), FED_INTEGER("version", version)}};

	t->patience = PATIENCE;
	return fed_base_call(t, &call, out, err);
}

static bool
check_stored(const FedBaseManifest *manifest, FedError *err)
{
	if (manifest->is_stored)
		return true;
	fed_error_set(err, FED_ERR_SERVER, "the coordinator does not have it");
	return fed_error_hint(err, "ask the workload's owner to run fed workload upload-base");
}

static int
fail(const char *context, FedError *err)
{
	if (err->kind == FED_ERR_STOPPED || fed_upload_may_retry(err))
		fed_error_hint(err, "run the same command again to resume");
	return fed_fail(context, err);
}

int
fed_cmd_base_download(int argc, char **argv)
{
	FedCommon	common = {0};
	const char *version = NULL;
	const char *names[2];
	const FedOption options[] = {{"--version", &version}, {NULL}};
	FedBaseManifest manifest;
	FedTransport *t;
	FedError	err = {0};
	int64_t		number;
	int			code = FED_EXIT_OK;

	fed_options_parse(argc, argv, download_usage, options, &common, names, 2);
	fed_log_configure(false, common.json);
	number = fed_option_int("--version", version, 1, -1);
	t = fed_open_coordinator(&common, &code);
	if (t == NULL)
		return code;
	t->only_reads = true;
	if (find_base(t, names[0], number, &manifest, &err) && check_stored(&manifest, &err) &&
		fed_download_base(t, &manifest, names[1], PROGRESS("downloading", common.json), &err))
		fed_log_event("base_downloaded", NULL, "downloaded the base model of workload \"%s\" to %s", names[0], names[1]);
	else
		code = fail("could not download the base model", &err);
	fed_base_manifest_free(&manifest);
	fed_transport_free(t);
	return code;
}

/* A commit fails in the same way after a crash and after a cancellation, but only a crash leaves the upload open. */
static bool
check_not_cancelled(FedTransport *t, const char *workload, FedError *err)
{
	FedBaseManifest manifest;
	bool		is_cancelled = find_base(t, workload, -1, &manifest, &(FedError) {0}) && manifest.is_absent;

	fed_base_manifest_free(&manifest);
	return !is_cancelled || fed_error_set(err, FED_ERR_SERVER, "the upload was cancelled");
}

static bool
upload(FedTransport *t, const char *workload, const FedBaseManifest *recorded, const char *dir, bool json,
	   FedError *err)
{
	int			attempts = 0;

	while (!fed_upload_base(t, recorded, dir, PROGRESS("uploading", json), PROGRESS("verifying", json), err))
	{
		if (!fed_should_resend(err, ++attempts) || !check_not_cancelled(t, workload, err))
			return false;
	}
	return true;
}

int
fed_cmd_base_upload(int argc, char **argv)
{
	FedCommon	common = {0};
	const char *names[2];
	FedBaseManifest recorded;
	FedTransport *t;
	FedError	err = {0};
	int			code = FED_EXIT_OK;

	fed_options_parse(argc, argv, upload_usage, fed_no_options, &common, names, 2);
	fed_log_configure(false, common.json);
	t = fed_open_coordinator(&common, &code);
	if (t == NULL)
		return code;
	if (find_base(t, names[0], -1, &recorded, &err) && upload(t, names[0], &recorded, names[1], common.json, &err))
		fed_log_event("base_uploaded", NULL, "the coordinator has the base model of workload \"%s\"", names[0]);
	else
		code = fail("could not upload the base model", &err);
	fed_base_manifest_free(&recorded);
	fed_transport_free(t);
	return code;
}

static bool
cancel_upload(FedTransport *t, const char *workload, FedError *err)
{
	int64_t		id;
	int64_t		files = 0;
	int64_t		imports = 0;
	char	   *document = NULL;
	json_t	   *result;

	if (!fed_need_workload(t, workload, &id, err) ||
		!fed_named_call(t, &(FedNamedCall) {"cancel_upload", 1, {FED_NUMBER("workload_id", id)}}, &document, err))
		return false;
	result = json_loads(document, 0, NULL);
	fed_json_int(result, "base_files", &files);
	fed_json_int(result, "imports", &imports);
	if (files == 0 && imports == 0)
		fed_log_event("upload_cancelled", result, "workload \"%s\" has no unfinished upload", workload);
	else
		fed_log_event("upload_cancelled", result,
					  "cancelled the upload of %" PRId64 " base model file%s and %" PRId64 " import%s",
					  files, files == 1 ? "" : "s", imports, imports == 1 ? "" : "s");
	free(document);
	return true;
}

int
fed_cmd_workload_cancel_upload(int argc, char **argv)
{
	FedCommon	common = {0};
	const char *workload;
	FedTransport *t;
	FedError	err = {0};
	int			code = FED_EXIT_OK;

	fed_options_parse(argc, argv, cancel_usage, fed_no_options, &common, &workload, 1);
	fed_log_configure(false, common.json);
	t = fed_open_coordinator(&common, &code);
	if (t == NULL)
		return code;
	if (!cancel_upload(t, workload, &err))
		code = fed_fail("could not cancel the upload", &err);
	fed_transport_free(t);
	return code;
}
