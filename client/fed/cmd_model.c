/*
 * cmd_model.c
 *		fed model import, export and rollback.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "commands.h"
#include "common/json.h"
#include "common/log.h"
#include "login.h"
#include "model/adapter.h"
#include "model/checkpoint.h"
#include "model/download.h"
#include "model/upload.h"
#include "options.h"
#include "server.h"
#include "server/workload.h"

static const char import_usage[] =
"usage: fed model import WORKLOAD FILE [--create] [--trainable RE]\n"
"  Imports a safetensors file of any size as the current version of a workload.\n"
"  FILE may be a folder or the index of a sharded checkpoint, model.safetensors.index.json.\n"
"  After an interruption, run the same command again to resume.\n"
"  --create              create the workload if it does not exist\n"
"  --trainable RE        train only the tensors whose name matches this regular expression;\n"
"                        an existing workload must already use the same expression\n"
FED_COMMON_USAGE;

static const char export_usage[] =
"usage: fed model export WORKLOAD FILE [--version N]\n"
"       fed model export WORKLOAD DIR --as FORMAT [--version N] [--base MODEL] [--tenant ID]\n"
"       fed model export WORKLOAD FILE --as sql [OPTION]...\n"
"  Exports a model version as a safetensors file, preserving each tensor's dtype.\n"
"  --version N           version to export (default: the current one)\n"
"  --as FORMAT           write a folder instead: peft, merged or ollama; requires the Python package\n"
"                        sql writes a table model as a function for PostgreSQL, and has options of its own\n"
"  --base MODEL          with --as: the base model, if the workload does not name it\n"
"  --tenant ID           with --as: export the model that is tuned on this tenant's data\n"
"  --device DEVICE       with --as: auto, cpu, cuda or mps; merging always uses the CPU\n"
FED_COMMON_USAGE;

static const char rollback_usage[] =
"usage: fed model rollback WORKLOAD VERSION\n"
"  Makes a published version current, or one that a session's ending recommends.\n"
"  Running sessions keep their starting version.\n"
"  VERSION               number of an earlier or later version, from fed model list\n"
FED_COMMON_USAGE;

/* A percentage on a terminal, nothing elsewhere. */
static bool
show_progress(void *arg, uint64_t done, uint64_t total, FedError *err)
{
	(void) arg;
	(void) err;
	if (isatty(STDERR_FILENO))
		fprintf(stderr, "\r%3.0f %% of %.1f MB%s", total == 0 ? 100.0 : 100.0 * (double) done / (double) total,
				(double) total / 1e6, done >= total ? "\n" : "");
	return true;
}

static const FedStep progress = {show_progress, NULL};

/* A failed import leaves no new workload, but one that was interrupted does: it can go on. */
static bool
import(FedTransport *t, const char *name, bool create, const char *trainable, const char *path, FedModelFile *file,
	   int64_t *version, FedError *err)
{
	int64_t		workload = -1;
	bool		created = false;
	bool		ok;

	if (!create && !fed_need_workload(t, name, &workload, err))
		return workload == 0 ? fed_error_hint(err, "use --create to create the workload") : false;
	if ((create || trainable != NULL) && !fed_ensure_workload(t, name, trainable, &workload, &created, err))
		return false;
	ok = fed_adapter_fit(t, workload, path, file, err) && fed_upload_model(t, workload, file, &progress, version, err);
	if (!ok && created && !fed_error_is_transient(err) && err->kind != FED_ERR_STOPPED)
		fed_discard_workload(t, workload);
	return ok;
}

int
fed_cmd_model_import(int argc, char **argv)
{
	FedCommon	common = {0};
	bool		create = false;
	const char *trainable = NULL;
	const char *names[2];
	const FedOption options[] = {
		{"--create", NULL, &create, NULL, NULL}, {"--trainable", &trainable, NULL, NULL, NULL}, {NULL, NULL, NULL, NULL, NULL}
	};
	FedModelFile file;
	FedTransport *t;
	FedError	err = {0};
	int64_t		version;
	int			code = FED_EXIT_OK;

	fed_options_parse(argc, argv, import_usage, options, &common, names, 2);
	fed_log_configure(false, common.json);
	t = fed_open_coordinator(&common, &code);
	if (t == NULL)
		return code;
	t->patience = 30;
	if (!fed_checkpoint_open(names[1], &file, &err))
		code = fed_fail("could not read the model", &err);
	else
	{
		if (!import(t, names[0], create, trainable, names[1], &file, &version, &err))
		{
			if (err.kind == FED_ERR_STOPPED)
				fed_error_hint(&err, "run the same command again to resume");
			code = fed_fail("could not import the model", &err);
		}
		else
			fed_log_event("imported", NULL, "imported %s as version %" PRId64 " of workload \"%s\"", names[1], version, names[0]);
		fed_model_file_close(&file);
	}
	fed_transport_free(t);
	return code;
}

static bool
export_version(FedTransport *t, const char *name, int64_t number, const char *path, FedError *err)
{
	FedManifest *manifest = NULL;
	int64_t		workload;
	int64_t		version_id;
	bool		ok = fed_need_workload(t, name, &workload, err) &&
		fed_find_version(t, workload, number, &version_id, err) && fed_model(t, version_id, &manifest, err) &&
		fed_download_model(t, manifest, path, &progress, err);

	if (ok)
		fed_log_event("exported", NULL, "exported version %" PRId64 " of workload \"%s\" to %s", manifest->version, name, path);
	fed_manifest_free(manifest);
	return ok;
}

int
fed_cmd_model_export(int argc, char **argv)
{
	FedCommon	common = {0};
	const char *version = NULL;
	const char *names[2];
	const char *base = NULL;
	const char *tenant = NULL;
	const char *device = NULL;
	/* With --as, main() has handed the command to the Python package. It is here for "did you mean". */
	const FedOption options[] = {
		{"--version", &version}, {"--base", &base}, {"--as", &base}, {"--tenant", &tenant}, {"--device", &device}, {NULL}
	};
	FedTransport *t;
	FedError	err = {0};
	int64_t		number;
	int			code = FED_EXIT_OK;

	fed_options_parse(argc, argv, export_usage, options, &common, names, 2);
	if (base != NULL || tenant != NULL)
		return fed_usage_error(export_usage, base != NULL ? "--base requires --as" : "--tenant requires --as");
	if (device != NULL)
		return fed_usage_error(export_usage, "--device requires --as");
	fed_log_configure(false, common.json);
	number = fed_option_int("--version", version, 1, -1);
	t = fed_open_coordinator(&common, &code);
	if (t == NULL)
		return code;
	t->patience = 30;
	t->only_reads = true;
	if (!export_version(t, names[0], number, names[1], &err))
		code = fed_fail("could not export the model", &err);
	fed_transport_free(t);
	return code;
}

int
fed_cmd_model_rollback(int argc, char **argv)
{
	FedCommon	common = {0};
	const char *names[2];
	FedTransport *t;
	FedError	err = {0};
	char	   *document = NULL;
	int64_t		workload;
	int64_t		version;
	int			code = FED_EXIT_OK;

	fed_options_parse(argc, argv, rollback_usage, fed_no_options, &common, names, 2);
	fed_log_configure(false, common.json);
	version = fed_option_int("VERSION", names[1], 1, 1);
	t = fed_open_coordinator(&common, &code);
	if (t == NULL)
		return code;
	if (fed_need_workload(t, names[0], &workload, &err) &&
		fed_named_call(t, &(FedNamedCall) {"rollback", 2, {FED_NUMBER("workload_id", workload), FED_INTEGER("version", version)}},
					   &document, &err))
		fed_log_event("rolled_back", json_pack("{s:I}", "version", (json_int_t) version),
					  "version %" PRId64 " is now the current version of workload \"%s\"", version, names[0]);
	else
		code = fed_fail("could not roll back", &err);
	free(document);
	fed_transport_free(t);
	return code;
}
