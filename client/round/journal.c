/*
 * journal.c
 *		A record, on the Island's own disk, of everything that left it.
 */
#include "round/journal.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "common/file.h"
#include "common/json.h"
#include "common/log.h"
#include "common/output.h"
#include "common/slices.h"
#include "common/stop.h"

/* Seconds that a pipe may be full before the journal counts as broken. */
#define READER_SECONDS 30.0

static int
open_file(const char *path)
{
	return open(path, O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
}

bool
fed_journal_open(FedJournal *journal, const char *path, FedError *err)
{
	int			fd;

	journal->path = path;
	journal->sum = NULL;
	journal->lock = 0;
	if (!fed_output_stream(path, &journal->stream, err))
		return false;
	if (journal->stream >= 0)
		return true;
	fd = open_file(path);
	if (fd < 0)
		return fed_error_errno(err, "could not write the journal \"%s\"", path);
	close(fd);
	return true;
}

/* A crash in the middle of a line leaves it without its end: start a new one. */
static bool
end_torn_line(int fd, off_t size)
{
	char		last;

	return size == 0 || (size > 0 && pread(fd, &last, 1, size - 1) == 1 && (last == '\n' || write(fd, "\n", 1) == 1));
}

/* One write(2) of one line, synced, with the first the file's name. */
static bool
append_to_file(const char *path, const char *line, size_t len, FedError *err)
{
	int			fd = open_file(path);
	off_t		size = fd < 0 ? -1 : lseek(fd, 0, SEEK_END);
	bool		ok = fd >= 0 && end_torn_line(fd, size) && write(fd, line, len) == (ssize_t) len && fsync(fd) == 0;

	if (!ok)
		fed_error_errno(err, "could not write the journal \"%s\"", path);
	if (fd >= 0)
		close(fd);
	return ok && (size > 0 || fed_sync_parent(path, err));
}

/* In pieces for which a pipe that is ready has room, so that none of them blocks. */
static bool
append_to_stream(const FedJournal *journal, const char *line, size_t len, FedError *err)
{
	while (len > 0)
	{
		short		ready = 0;
		ssize_t		n;

		if (!fed_poll(journal->stream, POLLOUT, READER_SECONDS, &ready))
			return fed_error_stopped(err);
		if (ready == 0)
			return fed_error_set(err, FED_ERR_LOCAL, "the journal \"%s\" is a pipe that no process is reading", journal->path);
		n = write(journal->stream, line, len < PIPE_BUF ? len : PIPE_BUF);
		if (n < 0 && errno != EINTR && errno != EAGAIN)
			return fed_error_errno(err, "could not write the journal \"%s\"", journal->path);
		line += n < 0 ? 0 : n;
		len -= n < 0 ? 0 : (size_t) n;
	}
	/* It may be a file all the same, such as the log that standard error goes to. */
	return fsync(journal->stream) == 0 || errno == EINVAL || errno == EROFS || errno == ENOTSUP ||
		fed_error_errno(err, "could not write the journal \"%s\"", journal->path);
}

/* Steals the record. */
static bool
append(const FedJournal *journal, json_t *record, FedError *err)
{
	char	   *text = record == NULL ? NULL : json_dumps(record, JSON_COMPACT);
	size_t		len = text == NULL ? 0 : strlen(text);
	bool		ok;

	json_decref(record);
	if (text == NULL)
		return fed_error_memory(err);
	text[len] = '\n';			/* in place of the NUL */
	ok = journal->stream >= 0 ? append_to_stream(journal, text, len + 1, err) : append_to_file(journal->path, text, len + 1, err);
	free(text);
	return ok;
}

bool
fed_journal_hold(FedJournal *journal, FedError *err)
{
	int			fd = journal->stream >= 0 ? -1 : open_file(journal->path);
	bool		held = fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) == 0;

	if (held)
	{
		journal->lock = fd;
		return true;
	}
	if (journal->stream >= 0)
		return fed_error_set(err, FED_ERR_USAGE, "a policy with lifetime_epsilon requires a journal that can be read"
							 " back, but \"%s\" is not a regular file",
							 journal->path);
	if (fd >= 0 && errno == EWOULDBLOCK)
		fed_error_set(err, FED_ERR_POLICY, "another \"fed island run\" process is already using the privacy budget in the journal \"%s\"",
					  journal->path);
	else
		fed_error_errno(err, "could not lock the journal \"%s\"", journal->path);
	if (fd >= 0)
		close(fd);
	return false;
}

static json_t *
new_record(const char *event, const char *host_id, const FedTask *task)
{
	char		time[FED_TIMESTAMP_LEN];

	fed_timestamp(time);
	return json_pack("{s:s, s:s, s:s, s:s, s:s, s:I, s:I, s:s, s:I}", "time", time, "event", event, "host_id", host_id,
					 "session_id", task->session_id, "session", task->session, "round_id", (json_int_t) task->round_id,
					 "round", (json_int_t) task->round, "workload", task->workload,
					 "version_id", (json_int_t) task->version_id);
}

/* What went into a stream cannot be read again. */
static const char *
readable(const FedJournal *journal)
{
	return journal != NULL && journal->stream < 0 ? journal->path : NULL;
}

bool
fed_journal_keep_sum(FedJournal *journal, const char *path, FedError *err)
{
	char	   *real = readable(journal) == NULL ? NULL : realpath(journal->path, NULL);

	journal->sum = fed_sum_open(path, real, err);
	free(real);
	return journal->sum != NULL;
}

void
fed_journal_close(FedJournal *journal)
{
	fed_sum_close(journal->sum);
	journal->sum = NULL;
	if (journal->lock > 0)
		close(journal->lock);
	journal->lock = 0;
}

bool
fed_journal_sending(const FedJournal *journal, const char *host_id, const FedTask *task, const FedSpool *spool, FedError *err)
{
	char		digest[2 * FED_SHA256_BYTES + 1];
	json_t	   *record;

	if (journal == NULL)
		return true;
	record = new_record("sending", host_id, task);
	fed_hex_encode(spool->digest, FED_SHA256_BYTES, digest);
	json_object_set_new(record, "digest", json_string(digest));
	json_object_set_new(record, "bytes", json_integer((json_int_t) spool->delta.len));
	if (task->secagg != NULL)
		json_object_set_new(record, "attempt", json_integer((json_int_t) task->secagg->attempt));
	else if (!task->evaluate_only)
		json_object_set_new(record, "encoding", json_string(fed_encoding_name(spool->encoding)));
	if (spool->num_samples >= 0)
		json_object_set_new(record, "num_samples", json_integer((json_int_t) spool->num_samples));
	json_object_set_new(record, "metrics", json_loads(spool->metrics, 0, NULL));
	if (task->local_privacy && !task->evaluate_only)
		json_object_set_new(record, "local_noise_multiplier", json_real(task->noise_multiplier));
	else if (task->distributed_privacy && !task->evaluate_only)
		json_object_set_new(record, "distributed_noise_multiplier", json_real(task->noise_multiplier));
	/* A line with record_noise_multiplier is charged to the budget for workloads with an epsilon. */
	else if (task->record_choice.unit != NULL && !task->evaluate_only)
		json_object_set_new(record, "session_noise_multiplier", json_real(task->record_noise));
	else if (task->record_noise > 0 && !task->evaluate_only)
		json_object_set_new(record, "record_noise_multiplier", json_real(task->record_noise));
	else if (task->epsilon >= 0)
		json_object_set_new(record, "epsilon", json_real(task->epsilon));
	if (journal->sum == NULL || fed_sum_charge(journal->sum, record, err))
		return append(journal, record, err);
	json_decref(record);
	return false;
}

bool
fed_journal_message(const FedJournal *journal, const char *host_id, const FedTask *task, int64_t attempt, const char *message,
					const void *data, size_t len, FedError *err)
{
	uint8_t		digest[FED_SHA256_BYTES];
	char		hex[FED_SHA256_HEX + 1];
	json_t	   *record;

	if (journal == NULL)
		return true;
	if (!fed_sha256(data, len, digest))
		return fed_digest_error(err);
	fed_hex_encode(digest, sizeof(digest), hex);
	record = new_record("secure_aggregation", host_id, task);
	json_object_set_new(record, "attempt", json_integer((json_int_t) attempt));
	json_object_set_new(record, "message", json_string(message));
	json_object_set_new(record, "sha256", json_string(hex));
	json_object_set_new(record, "bytes", json_integer((json_int_t) len));
	return append(journal, record, err);
}

bool
fed_journal_released(const FedJournal *journal, const json_t *task, json_t *contents, FedError *err)
{
	char		time[FED_TIMESTAMP_LEN];

	if (journal == NULL)
		return true;
	fed_timestamp(time);
	return append(journal, json_pack("{s:s, s:s, s:O*, s:O*, s:O}", "time", time, "event", "released",
									 "session_id", json_object_get(task, "session_id"),
									 "round", json_object_get(task, "round"), "contents", contents), err);
}

bool
fed_journal_outcome(const FedJournal *journal, const char *host_id, const FedTask *task, const FedReply *reply, FedError *err)
{
	json_t	   *record;

	if (journal == NULL)
		return true;
	record = new_record(reply->status == FED_REPLY_ACCEPTED ? "accepted" : "rejected", host_id, task);
	if (reply->reason[0] != '\0')
		json_object_set_new(record, "reason", json_string(reply->reason));
	return append(journal, record, err);
}

/* What was sent so far: kept by a journal that has a budget, or worked out for this once. */
static FedSum *
take_sum(const FedJournal *journal, FedError *err)
{
	return journal != NULL && journal->sum != NULL ? journal->sum : fed_sum_open(NULL, readable(journal), err);
}

static void
leave_sum(const FedJournal *journal, FedSum *sum)
{
	if (journal == NULL || sum != journal->sum)
		fed_sum_close(sum);
}

bool
fed_journal_spent(const FedJournal *journal, FedSpent *spent, FedError *err)
{
	FedSum	   *sum = take_sum(journal, err);

	if (sum == NULL)
		return false;
	*spent = sum->spent;
	leave_sum(journal, sum);
	return true;
}

bool
fed_journal_has(const FedJournal *journal, const FedTask *task, const uint8_t digest[FED_SHA256_BYTES], bool *has, FedError *err)
{
	FedSum	   *sum = take_sum(journal, err);

	if (sum == NULL)
		return false;
	*has = fed_sum_has(sum, task->session_id, task->round_id, digest);
	leave_sum(journal, sum);
	return true;
}
