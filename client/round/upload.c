/*
 * upload.c
 *		The kept update to the server, slice by slice, so that nothing is sent twice.
 */
#include "round/upload.h"

#include <string.h>

#include "server/sender.h"

/* How often an update is begun anew when the server has lost a part of it. */
#define MAX_RESTARTS 3

static bool
point_at_slice(const void *arg, int place, FedOutgoing *slice, FedError *err)
{
	const FedSliced *update = arg;

	(void) place;
	(void) err;
	slice->hash = update->hashes + slice->slice * FED_SHA256_BYTES;
	slice->data = update->data + slice->slice * FED_SLICE_BYTES;
	return true;
}

/*
 * Whether the server has lost the update, or a part of it, after the sending
 * began: in a failover (it knows no such update, P0002) or a crash with
 * unlogged pages ("stale"). Only beginning again tells whether the round is over.
 */
static bool
was_lost(bool begun, bool ok, const FedReply *reply, const FedError *err)
{
	if (!ok)
		return begun && err->kind == FED_ERR_SERVER && strcmp(err->sqlstate, "P0002") == 0;
	return reply->status == FED_REPLY_REJECTED &&
		(fed_rejection_meaning(reply) == FED_REJECTION_RETRY || (begun && strcmp(reply->reason, "stale_round") == 0));
}

static bool
begin(FedTransport *t, const FedSpool *spool, FedReply *out, FedSliceSet *present, FedError *err)
{
	return fed_begin_update(t, spool->round_id, spool->digest, spool->encoding, out, present, err);
}

/* *begun: the server took the update as one that it is to receive. */
static bool
send_once(FedTransport *t, const FedSpool *spool, const FedStep *step, FedReply *out, bool *begun, FedError *err)
{
	const FedSliced update = {spool->delta.data, spool->delta.len, spool->hashes};
	FedSliceSet present = {0};
	bool		ok = fed_slice_set_init(&present, fed_slice_count(spool->delta.len), err) && begin(t, spool, out, &present, err);

	if (ok && out->direct && fed_put_on_nodes(t, out->update_id, &update, step))
		ok = begin(t, spool, out, &present, err);
	*begun = ok && out->status == FED_REPLY_UPLOADING;
	if (*begun)
	{
		const FedUpload upload = {.id = out->update_id, .bytes = update.bytes, .present = &present, .load = point_at_slice,
		.arg = &update, .step = step, .total = update.bytes};

		ok = fed_send_slices(t, &upload, out, err) &&
			(out->status == FED_REPLY_REJECTED ||
			 fed_commit_update(t, upload.id, spool->digest, spool->num_samples, spool->metrics, out, err));
	}
	fed_slice_set_free(&present);
	return ok;
}

bool
fed_upload_update(FedTransport *t, const FedSpool *spool, const FedStep *step, FedReply *out, FedError *err)
{
	int			attempts = 0;
	bool		begun;
	bool		ok;

	do
		ok = send_once(t, spool, step, out, &begun, err);
	while (was_lost(begun, ok, out, err) && ++attempts < MAX_RESTARTS);
	return ok;
}
