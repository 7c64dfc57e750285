/*
 * results.c
 *		Models that came out of the sessions in which an Island took part.
 */
#include "island/results.h"

#include <dirent.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/file.h"
#include "common/json.h"
#include "common/log.h"
#include "common/stop.h"
#include "common/text.h"
#include "model/download.h"
#include "trainer/command.h"

#define DIRECTORY "awaited"

/* What a session has made, as far as the command is told. */
typedef struct Result
{
	int64_t		workload_id;
	int64_t		version;
	char		workload[1024];
	char		session_id[FED_SESSION_ID_LEN + 1];
} Result;

typedef struct Results
{
	Result	   *all;
	size_t		n;
} Results;

static char *
place_of(const FedIsland *island, const char *name)
{
	char	   *dir = fed_path_join(island->state_dir, DIRECTORY);
	char	   *path = dir == NULL || name == NULL ? dir : fed_path_join(dir, name);

	if (path != dir)
		free(dir);
	return path;
}

void
fed_results_expect(const FedIsland *island, const char *session_id)
{
	char	   *dir = island->on_version == NULL ? NULL : place_of(island, NULL);
	char	   *path = dir == NULL ? NULL : place_of(island, session_id);
	FedError	err = {0};

	if (path != NULL && access(path, F_OK) != 0 && (!fed_make_directory(dir, &err) || !fed_write_file(path, "", 0, &err)))
		fed_log_warning("could not mark the result of session %s for later download: %s", session_id, err.message);
	free(path);
	free(dir);
}

/* Signs of life while a model is fetched and the command works. */
typedef struct Pulse
{
	const FedIsland *island;
	double		next;			/* fed_now() of the next */
} Pulse;

static bool
beat(void *arg, uint64_t done, uint64_t total, FedError *err)
{
	Pulse	   *pulse = arg;
	FedTransport *t = pulse->island->t;
	double		patience = t->patience;
	FedError	why = {0};

	(void) done;
	(void) total;
	if (fed_now() >= pulse->next)
	{
		/* Nobody waits for this: the next one will do. */
		t->patience = 0;
		(void) fed_heartbeat(t, NULL, NULL, &why);
		t->patience = patience;
		pulse->next = fed_now() + pulse->island->heartbeat;
	}
	return !fed_stop_requested() || fed_error_stopped(err);
}

static bool
fetch(const FedIsland *island, const Result *result, const char *path, bool *is_current, const FedStep *step, FedError *err)
{
	FedManifest *manifest = NULL;
	int64_t		version_id;
	int64_t		current_id;
	bool		ok = fed_find_version(island->t, result->workload_id, result->version, &version_id, err) &&
		fed_model(island->t, version_id, &manifest, err) && fed_download_model(island->t, manifest, path, step, err) &&
		fed_find_version(island->t, result->workload_id, -1, &current_id, err);

	*is_current = ok && current_id == version_id;
	fed_manifest_free(manifest);
	return ok;
}

static bool
run(const FedIsland *island, const Result *result, const char *path, bool is_current, const FedStep *step, FedError *err)
{
	static const char subject[] = "the trainer ";
	char		model[4200];
	char		workload[1100];
	char		version[64];
	char		session[64 + FED_SESSION_ID_LEN];
	const char *const environment[] = {model, workload, version, session, is_current ? "FED_CURRENT=1" : "FED_CURRENT=0", NULL};
	FedError	why = {0};

	snprintf(model, sizeof(model), "FED_MODEL=%s", path);
	snprintf(workload, sizeof(workload), "FED_WORKLOAD=%s", result->workload);
	snprintf(version, sizeof(version), "FED_VERSION=%" PRId64, result->version);
	snprintf(session, sizeof(session), "FED_SESSION=%s", result->session_id);
	if (fed_command_run(island->on_version, environment, 0, true, step, &why))
		return true;
	*err = why;
	/* fed_command_run() calls every command a trainer. */
	if (strncmp(why.message, subject, strlen(subject)) == 0)
		fed_error_set(err, why.kind, "the --on-version command %s", why.message + strlen(subject));
	return false;
}

/* The file is the command's only while it runs. */
static bool
hand_over(const FedIsland *island, const Result *result, FedError *err)
{
	Pulse		pulse = {island, fed_now() + island->heartbeat};
	const FedStep step = {beat, &pulse};
	char	   *path = fed_path_join(island->state_dir, "result.safetensors");
	bool		is_current = false;
	bool		ok = (path != NULL || fed_error_memory(err)) && fetch(island, result, path, &is_current, &step, err) &&
		run(island, result, path, is_current, &step, err);

	if (path != NULL)
		(void) unlink(path);
	free(path);
	if (ok)
		fed_log_event("result", json_pack("{s:s, s:I}", "session_id", result->session_id, "version", (json_int_t) result->version),
					  "version %" PRId64 " of workload \"%s\", the result of session %s, was passed to --on-version",
					  result->version, result->workload, result->session_id);
	return ok;
}

static void
forget(const FedIsland *island, const char *session_id)
{
	char	   *path = place_of(island, session_id);

	if (path != NULL)
		(void) unlink(path);
	free(path);
}

/* Logs each cause once: the session's file keeps the last one. */
static void
report_retry(const FedIsland *island, const char *session_id, const FedError *why)
{
	char	   *path = why->kind == FED_ERR_STOPPED ? NULL : place_of(island, session_id);
	FedError	ignored = {0};
	char	   *logged = path == NULL ? NULL : fed_text_read(path, sizeof(why->message), &ignored);

	if (path != NULL && (logged == NULL || strcmp(logged, why->message) != 0))
	{
		fed_log_error("could not pass the session's result to --on-version; will retry", why);
		(void) fed_write_file(path, why->message, strlen(why->message), &ignored);
	}
	free(logged);
	free(path);
}

static bool
append(Results *results, const Result *result, FedError *err)
{
	Result	   *all = realloc(results->all, (results->n + 1) * sizeof(Result));

	if (all == NULL)
		return fed_error_memory(err);
	all[results->n++] = *result;
	results->all = all;
	return true;
}

/* Adds the session's result if it has one. A session that will never have one is forgotten. */
static bool
look_up(const FedIsland *island, const char *session_id, Results *results, FedError *err)
{
	char	   *text = NULL;
	json_t	   *document;
	const char *status;
	const char *workload;
	Result		result = {0};
	bool		ok = true;

	if (!fed_session(island->t, session_id, &text, err))
	{
		if (err->kind != FED_ERR_SERVER || strcmp(err->sqlstate, "P0002") != 0)
			return false;
		fed_log_error("could not download the session's result", err);
		forget(island, session_id);
		return true;
	}
	document = fed_json_parse(text, "the session document", FED_ERR_PROTOCOL, err);
	free(text);
	if (document == NULL)
		return false;
	status = fed_json_text(document, "status");
	workload = fed_json_text(document, "workload");
	if (status != NULL && strcmp(status, "completed") == 0 && workload != NULL &&
		fed_json_int(document, "workload_id", &result.workload_id) && fed_json_int(document, "result_version", &result.version))
	{
		snprintf(result.workload, sizeof(result.workload), "%s", workload);
		snprintf(result.session_id, sizeof(result.session_id), "%s", session_id);
		ok = append(results, &result, err);
	}
	else if (status != NULL && (strcmp(status, "completed") == 0 || strcmp(status, "failed") == 0 || strcmp(status, "cancelled") == 0))
		forget(island, session_id);
	json_decref(document);
	return ok;
}

/* False if the server has gone: an earlier result may be missing from the list then. */
static bool
find_results(const FedIsland *island, const char *running, Results *results)
{
	char	   *dir = place_of(island, NULL);
	DIR		   *entries = dir == NULL ? NULL : opendir(dir);
	struct dirent *entry;
	bool		ok = true;

	while (ok && entries != NULL && (entry = readdir(entries)) != NULL)
	{
		FedError	err = {0};

		/* Other names are temporary files of fed_write_file(). */
		if (strlen(entry->d_name) != FED_SESSION_ID_LEN || (running != NULL && strcmp(entry->d_name, running) == 0) ||
			look_up(island, entry->d_name, results, &err))
			continue;
		report_retry(island, entry->d_name, &err);
		ok = err.kind != FED_ERR_STOPPED && !fed_error_is_transient(&err);
	}
	if (entries != NULL)
		closedir(entries);
	free(dir);
	return ok;
}

static int
compare_results(const void *a, const void *b)
{
	const Result *x = a;
	const Result *y = b;

	if (x->workload_id != y->workload_id)
		return x->workload_id < y->workload_id ? -1 : 1;
	return (x->version > y->version) - (x->version < y->version);
}

/* False if it has to be tried again. The server would repeat a refusal, such as that of a deleted version. */
static bool
take(const FedIsland *island, const Result *result)
{
	FedError	err = {0};

	if (!hand_over(island, result, &err))
	{
		if (err.kind != FED_ERR_SERVER)
		{
			report_retry(island, result->session_id, &err);
			return false;
		}
		fed_log_error("could not download the session's result", &err);
	}
	forget(island, result->session_id);
	return true;
}

void
fed_results_take(const FedIsland *island, const char *running)
{
	Results		results = {0};
	int64_t		blocked = -1;	/* the workload whose later results wait for a failed one */

	if (island->on_version != NULL && find_results(island, running, &results) && results.n > 0)
	{
		qsort(results.all, results.n, sizeof(Result), compare_results);
		for (size_t i = 0; i < results.n; i++)
		{
			if (results.all[i].workload_id != blocked && !take(island, &results.all[i]))
				blocked = results.all[i].workload_id;
		}
	}
	free(results.all);
}
