/*
 * transport.h
 *		The calls an Island or a creator makes, whatever carries them.
 *
 * A transport is a table of functions (FedTransportOps). pq/transport.c fills it
 * for a PostgreSQL connection, http/transport.c for HTTPS; nothing above this
 * header knows of libpq or libcurl.
 *
 * The functions below call through the table and do what every carrier needs:
 * they connect when there is no connection, and when one is lost or the server
 * is busy they come back with exponential back-off, as long as the transport's
 * patience lasts. So all calls that go this way must be ones that may be
 * repeated, and they are; fed_start_session, which is not, is tried once.
 *
 * All return false with err filled on failure. One transport serves one thread.
 */
#ifndef FED_SERVER_TRANSPORT_H
#define FED_SERVER_TRANSPORT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/error.h"
#include "common/slices.h"
#include "common/step.h"
#include "core/encoding/encoding.h"
#include "server/backoff.h"
#include "server/http/call.h"
#include "server/manifest.h"
#include "server/named_call.h"
#include "server/reply.h"
#include "server/task.h"

/* Bytes that a transport received; release them with fed_bytes_free. */
typedef struct FedBytes
{
	const uint8_t *data;
	size_t		len;
	void		(*release) (void *owner);
	void	   *owner;
} FedBytes;

extern void fed_bytes_free(FedBytes *bytes);

/* The two parts of a model, and what SCAFFOLD's server keeps beside it. */
typedef enum FedSection
{
	FED_SECTION_VECTOR,
	FED_SECTION_FROZEN,
	FED_SECTION_CONTROL,
	FED_SECTION_BASE			/* a file of a base model, whose id takes the place of a version's */
} FedSection;

extern const char *fed_section_name(FedSection section);

/* Identifies a slice to download. */
typedef struct FedSlicePosition
{
	int64_t		version_id;
	FedSection	section;
	FedEncoding encoding;
	uint64_t	slice;
} FedSlicePosition;

extern bool fed_same_position(const FedSlicePosition *a, const FedSlicePosition *b);

/* Consecutive slices to download. */
typedef struct FedSliceRange
{
	FedSlicePosition next;
	uint64_t	end;			/* the slice after the last one */
} FedSliceRange;

/* Ranges of a large download that are in flight at once. */
#define FED_DOWNLOAD_RANGES 3

/* A slice to upload. */
typedef struct FedOutgoing
{
	bool		of_model;		/* id is a version's, not an update's */
	int64_t		id;
	FedSection	section;		/* of a model */
	uint64_t	slice;
	const uint8_t *hash;
	const void *data;
	size_t		len;
} FedOutgoing;

/* Uploaded slices whose answers may be outstanding: enough for 500 Mbit/s at a round trip of 100 ms. */
#define FED_SLICES_IN_FLIGHT 8

/* For carriers: fills err for a slice that was sent on a connection that has been closed since. Always false. */
extern bool fed_slice_lost(const FedOutgoing *slice, FedError *err);

#define FED_VERSION_LEN 32

/* Whom the server takes us for. */
typedef struct FedHello
{
	char		host_id[256];
	char		extension_version[FED_VERSION_LEN];
	char		server[64];		/* cluster and database */
} FedHello;

/* What of an update may go straight to the servers that keep it. */
typedef struct FedDirectUpload
{
	int64_t		update_id;
	const FedSliced *update;
	const json_t *nodes;		/* an array, as federated_update_nodes() gives it */
	const FedStep *step;
} FedDirectUpload;

/* Rows of the HTTP API, which has the same views and functions for libpq. The texts become part of SQL. */
typedef struct FedListing
{
	const char *source;			/* a view of schema federated_api */
	const char *columns;		/* "id,name"; NULL: all */
	const char *order;			/* as PostgREST writes it, "created_at.desc,id"; it must be unique */
	int64_t		workload_id;	/* only the rows of this workload; 0: all */
	bool		is_function;	/* source is a function of workload_id */
} FedListing;

typedef struct FedTransport FedTransport;

/*
 * A carrier moves documents as they are, JSON text in malloc'd memory; what
 * they say is read in one place, transport.c.
 */
typedef struct FedTransportOps
{
	bool		(*connect) (FedTransport *t, FedError *err);
	bool		(*is_connected) (FedTransport *t);
	void		(*disconnect) (FedTransport *t);
	void		(*destroy) (FedTransport *t);
	bool		(*wait) (FedTransport *t, double seconds, bool *announced,
						 FedError *err);
	void		(*keep_token) (FedTransport *t);	/* NULL: has none */
	bool		(*bypass_cache) (FedTransport *t);	/* NULL: has none */
	bool		(*leave_out) (FedTransport *t);	/* NULL: knows one server alone */

	/* Copies the version of the coordinator's extension into FED_VERSION_LEN bytes. */
	bool		(*read_version) (FedTransport *t, char *version, FedError *err);

	/* A function of the server. *document may be NULL if that returns null. */
	bool		(*named_call) (FedTransport *t, const FedNamedCall *call,
							   char **document, FedError *err);

	/* Slices and headers of models, whose bytes travel as they are. */
	bool		(*put_slice) (FedTransport *t, const FedOutgoing *slice,
							  char **document, FedError *err);
	bool		(*put_on_nodes) (FedTransport *t, const FedDirectUpload *upload,
								 FedError *err);	/* NULL: cannot */
	bool		(*model_header) (FedTransport *t, int64_t version_id,
								 FedBytes *out, FedError *err);
	bool		(*model_slice) (FedTransport *t, const FedSlicePosition *at,
								uint64_t following, FedBytes *out, FedError *err);

	/*
	 * Requests FED_DOWNLOAD_RANGES ranges at once, for download.c, and returns whether it did. model_slice then takes
	 * the next slice of any of them. Failures show only there. NULL: cannot.
	 */
	bool		(*open_ranges) (FedTransport *t, const FedSliceRange *ranges);

	/*
	 * put_slice in two steps, for sender.c; NULL: cannot. Answers are taken in the
	 * order of sending, and a slice's data stay valid until then or until drop_slices.
	 */
	bool		(*send_slice) (FedTransport *t, const FedOutgoing *slice, FedError *err);
	bool		(*slice_answer) (FedTransport *t, const FedOutgoing *slice,
								 char **document, FedError *err);
	void		(*drop_slices) (FedTransport *t);

	/* Views, and the one function that has another name over HTTPS. */
	bool		(*find_workloads) (FedTransport *t, const char *given,
								   char **document, FedError *err);	/* {id, name} of those with this name or id */
	bool		(*list_sessions) (FedTransport *t, char **document,
								  FedError *err);
	bool		(*list_rows) (FedTransport *t, const FedListing *listing,
							  json_t **rows, FedError *err);
	bool		(*start_session) (FedTransport *t, const FedNamedCall *call,
								  char **id, FedError *err);
} FedTransportOps;

struct FedTransport
{
	const FedTransportOps *ops;

	/*
	 * Seconds during which a call that fails for want of a server is repeated:
	 * 0 tries once, FED_FOREVER never gives up.
	 */
	double		patience;

	/*
	 * Seconds without a byte after which a connection is taken for dead, and the
	 * call repeated on a new one. 0: the carrier's own rule. An answer may just take
	 * long, so each attempt of a call bears twice as much as the one before. Islands
	 * have it set: they give signs of life, and wait for a server that is being rebuilt.
	 */
	double		silence;
	double		bears;			/* of the attempt that is being made */
	bool		kept;			/* it uses a connection that was there before */
	bool		reached;		/* the server has answered before: who answers in its place will go away */

	/*
	 * The server was away, or was not reached before: it may be in an earlier
	 * state than the one we knew. Whoever looks into that clears it.
	 */
	bool		returned;
	uint64_t	connections;	/* how often that was set */

	/* The Island as which a group makes its calls; NULL: the caller itself. */
	const char *member;

	/* Runs before each attempt of a call, and may make calls of its own. NULL: nothing. */
	void		(*before_call) (void *arg);
	void	   *before_call_arg;

	/* The one workload whose tasks are asked for; NULL: any. */
	const char *workload;

	/*
	 * The next call first checks that the coordinator is not older than this program. Success clears it, so
	 * a running Island stays through its coordinator's restarts and updates.
	 */
	bool		needs_version_check;

	/* A standby will do. To be set before the first call. */
	bool		only_reads;

	/*
	 * Another one, to a standby, that is asked for models first, so that many
	 * Islands do not all read from the server that writes. NULL: none. Goes with this one.
	 */
	struct FedTransport *models;
	double		models_again;	/* fed_now() before which it is left alone, as something was wrong with it */

	double		nodes_again;	/* likewise, for the servers that keep slices */

	/*
	 * What the server says beside its answers: a WARNING or NOTICE, with DETAIL
	 * and HINT on lines of their own, as psql shows it. NULL: nobody listens. A
	 * carrier that has none never calls it.
	 */
	void		(*heard) (const char *text);

	/* The advice for a database that cannot be reached, or NULL. */
	const char *connection_hint;

	FedBackoff	backoff;
	double		failing_since;	/* fed_now() of the first failure; 0: none */
	char		last_complaint[640];	/* so that each is logged once */
	double		complained;		/* fed_now() when that was new */
};

#define FED_FOREVER (-1.0)

/*
 * A transport over libpq. Nothing is connected yet. conninfo may be NULL (the
 * environment decides). listen: announcements of tasks are wanted. The rules
 * of tls.h are the caller's business. NULL if there is no memory.
 */
extern FedTransport *fed_transport_pq(const char *conninfo, bool listen);

/* A transport to a standby among the hosts that conninfo names. NULL if it names one host, or there is no memory. */
extern FedTransport *fed_transport_standby(const char *conninfo);

/*
 * A transport over HTTPS, as the bearer of the token in token_file. Nothing is
 * announced there: a wait ends after poll seconds, sooner when something has just
 * been sent, as if something had been.
 * The rules of url.h are the caller's business. NULL if there is no memory.
 */
extern FedTransport *fed_transport_http(const FedHttpServer *server,
										const char *token_file, double poll);
extern void fed_transport_free(FedTransport *t);

/*
 * Waits for an announcement, at most so long; *announced says whether one came.
 * A lost connection ends the wait without an error; it shows at the next call.
 * False only if a stop is wished (FED_ERR_STOPPED).
 */
extern bool fed_transport_wait(FedTransport *t, double seconds,
							   bool *announced, FedError *err);

/*
 * For an Island, now and then: renews a token, in its file too, once half of
 * its lifetime is over. What fails is logged and tried again later.
 */
extern void fed_keep_token(FedTransport *t);

/* After a damaged download: whether a cache may be the cause. If so, repeat it from slice 0, and it comes from another source. */
extern bool fed_transport_bypass_cache(FedTransport *t);

/*
 * For a server that has forgotten what it said: an old primary that runs again
 * beside its successor. Whether the next call goes to another one; the same is left
 * out once.
 */
extern bool fed_transport_leave_out(FedTransport *t);

/* Fills err for a coordinator that is older than this program. version may be NULL if it is unknown. Always false. */
extern bool fed_refuse_coordinator(const char *version, FedError *err);

/* capabilities: JSON text or NULL (unchanged); out may be NULL. */
extern bool fed_heartbeat(FedTransport *t, const char *capabilities,
						  FedHello *out, FedError *err);

/* For how many seconds the Island will not call; 0: it does not know. */
extern bool fed_say_away(FedTransport *t, int64_t seconds, FedError *err);

/* The identity keys that the Island trusts, concatenated. */
extern bool fed_report_trust(FedTransport *t, const uint8_t *keys, size_t len, FedError *err);

/* Replaces all that the Island has stated. num_samples < 0 states none, and so does a NULL text. conditions is JSON. */
extern bool fed_accept_workload(FedTransport *t, int64_t workload_id, int64_t num_samples, const char *privacy_unit,
								const char *conditions, FedError *err);

/* *out is NULL if there is nothing to do. session_id may be NULL: any. */
extern bool fed_next_task(FedTransport *t, const char *session_id,
						  FedTask **out, FedError *err);
extern bool fed_decline_task(FedTransport *t, int64_t round_id,
							 const char *reason, FedError *err);

/* Says that a task which the Island gives up has cost it no record-level epsilon. */
extern bool fed_release_epsilon(FedTransport *t, int64_t round_id, FedError *err);

/* present must have its size; the slices that are there are added. */
extern bool fed_begin_update(FedTransport *t, int64_t round_id,
							 const uint8_t *digest, FedEncoding encoding,
							 FedReply *out, FedSliceSet *present,
							 FedError *err);
extern bool fed_put_slice(FedTransport *t, int64_t update_id, uint64_t slice,
						  const uint8_t *hash, const void *data, size_t len,
						  FedReply *out, FedError *err);

/* The same for a slice of either kind. A model's slice has no reply, and leaves out alone. */
extern bool fed_put_outgoing(FedTransport *t, const FedOutgoing *slice, FedReply *out, FedError *err);

/* Sends it without waiting for the answer, if the carrier has send_slice. Tried once. */
extern bool fed_send_outgoing(FedTransport *t, const FedOutgoing *slice, FedError *err);

/* Reads the answer to a slice as fed_put_outgoing does, and frees it. */
extern bool fed_take_slice_answer(const FedOutgoing *slice, char *document, FedReply *out, FedError *err);

/*
 * Sends slices of an update that fed_begin_update calls direct to the servers
 * that keep them, as far as that goes. Whether it was tried: what has arrived is
 * known by beginning again, and the rest is for fed_put_slice.
 */
extern bool fed_put_on_nodes(FedTransport *t, int64_t update_id, const FedSliced *update,
							 const FedStep *step);
extern bool fed_commit_update(FedTransport *t, int64_t update_id,
							  const uint8_t *digest, int64_t num_samples,
							  const char *metrics, FedReply *out,
							  FedError *err);
extern bool fed_submit_evaluation(FedTransport *t, int64_t round_id,
								  int64_t num_samples, const char *metrics,
								  FedReply *out, FedError *err);

/*
 * By its name, or its id. *id is 0 if there is none; name, which may be NULL, has
 * room for FED_WORKLOAD_LEN. What is the name of one and the id of another is
 * neither: names can be taken by anybody.
 */
#define FED_WORKLOAD_LEN 801
extern bool fed_find_workload(FedTransport *t, const char *given, int64_t *id,
							  char *name, FedError *err);

/* version < 0: the current one. */
extern bool fed_find_version(FedTransport *t, int64_t workload_id,
							 int64_t version, int64_t *out, FedError *err);
extern bool fed_model(FedTransport *t, int64_t version_id, FedManifest **out,
					  FedError *err);
extern bool fed_model_header(FedTransport *t, int64_t version_id,
							 FedBytes *out, FedError *err);

/*
 * The same values in every encoding; frozen bytes have none but f32. following:
 * how many slices behind this one will be asked for next, in their order; a
 * carrier may have them sent in advance. *out is valid until the next call on t.
 */
extern bool fed_model_slice(FedTransport *t, int64_t version_id,
							FedSection section, uint64_t slice,
							uint64_t following, FedEncoding encoding,
							FedBytes *out, FedError *err);
extern bool fed_begin_import(FedTransport *t, int64_t workload_id,
							 const char *header, size_t header_len,
							 uint64_t data_bytes, const uint8_t *data_digest,
							 FedManifest **out, FedError *err);
extern bool fed_commit_import(FedTransport *t, int64_t version_id,
							  int64_t *version, FedError *err);

/* *id is malloc'd. Tried once. */
extern bool fed_start_session(FedTransport *t, const char *name,
							  int64_t workload_id, int64_t rounds,
							  const char *config, char **id, FedError *err);

/* *document: JSON text, malloc'd. */
extern bool fed_session(FedTransport *t, const char *id, char **document,
						FedError *err);

/* *document: a JSON array of objects, newest first, malloc'd. */
extern bool fed_list_sessions(FedTransport *t, char **document, FedError *err);

/* *rows: a new array of all rows, also if the server sends them in pages. */
extern bool fed_list_rows(FedTransport *t, const FedListing *listing, json_t **rows, FedError *err);
extern bool fed_cancel_session(FedTransport *t, const char *id,
							   const char *reason, FedError *err);

/* For functions that have no entry above; *document: JSON text, malloc'd. */
extern bool fed_named_call(FedTransport *t, const FedNamedCall *call,
						   char **document, FedError *err);

#endif							/* FED_SERVER_TRANSPORT_H */
