/*
 * sender.c
 *		Uploads the slices of an update or a model, several at a time.
 *
 * The pipeline does not handle errors. After any failure, the unanswered slices
 * are sent again one by one with fed_put_outgoing, which reconnects, backs off
 * and reports what is permanent. Storing a slice twice has no effect.
 */
#include "server/sender.h"

#include <string.h>

#define MAX_UPLOAD_ATTEMPTS 3

typedef struct Sender
{
	FedTransport *t;
	FedReply   *reply;
	FedOutgoing slices[FED_SLICES_IN_FLIGHT];	/* a ring */
	uint64_t	sent;
	uint64_t	answered;
	uint64_t	window;			/* slices that may be unanswered; 1: no pipeline */
} Sender;

static FedOutgoing *
oldest(Sender *s)
{
	return &s->slices[s->answered % FED_SLICES_IN_FLIGHT];
}

static bool
is_rejected(const Sender *s)
{
	return s->reply->status == FED_REPLY_REJECTED;
}

static bool
put_unanswered(Sender *s, FedError *err)
{
	for (; s->answered < s->sent && !is_rejected(s); s->answered++)
	{
		if (!fed_put_outgoing(s->t, oldest(s), s->reply, err))
			return false;
	}
	return true;
}

/* The window shrinks, because the link or the server may have been overloaded by it. */
static bool
recover(Sender *s, const FedError *why, FedError *err)
{
	if (why->kind == FED_ERR_CONNECTION || why->kind == FED_ERR_STOPPED)
		s->t->ops->disconnect(s->t);
	else
		s->t->ops->drop_slices(s->t);
	s->window = (s->window + 1) / 2;
	return put_unanswered(s, err);
}

/* Takes answers until no more than so many are outstanding. */
static bool
collect(Sender *s, uint64_t outstanding, FedError *err)
{
	while (s->sent - s->answered > outstanding && !is_rejected(s))
	{
		FedError	why = {0};
		char	   *document;

		if (!s->t->ops->slice_answer(s->t, oldest(s), &document, &why))
			return recover(s, &why, err);
		if (!fed_take_slice_answer(oldest(s), document, s->reply, err))
			return false;
		s->answered++;
	}
	return true;
}

/* Leaves room in the window for the next slice. */
static bool
send_slice(Sender *s, const FedUpload *upload, uint64_t number, FedError *err)
{
	int			place = (int) (s->sent % FED_SLICES_IN_FLIGHT);
	FedOutgoing *slice = &s->slices[place];
	FedError	why = {0};

	*slice = (FedOutgoing) {upload->of_model, upload->id, upload->section, number, .len = fed_slice_length(upload->bytes, number)};
	if (!upload->load(upload->arg, place, slice, err))
		return false;
	s->sent++;
	if (s->window == 1)
		return put_unanswered(s, err);
	return fed_send_outgoing(s->t, slice, &why) ? collect(s, s->window - 1, err) : recover(s, &why, err);
}

bool
fed_send_slices(FedTransport *t, const FedUpload *upload, FedReply *out, FedError *err)
{
	uint64_t	count = fed_slice_count(upload->bytes);
	Sender		s = {t, out, .window = t->ops->send_slice != NULL && count > 1 ? FED_SLICES_IN_FLIGHT : 1};
	bool		ok = true;

	for (uint64_t slice = 0; ok && slice < count && !is_rejected(&s); slice++)
	{
		ok = (fed_slice_set_has(upload->present, slice) || send_slice(&s, upload, slice, err)) &&
			(is_rejected(&s) ||
			 fed_step(upload->step, upload->before + slice * FED_SLICE_BYTES + fed_slice_length(upload->bytes, slice), upload->total, err));
	}
	ok = ok && collect(&s, 0, err);
	if (s.answered < s.sent && t->ops->send_slice != NULL)
		t->ops->drop_slices(t);
	return ok;
}

bool
fed_should_resend(const FedError *err, int attempts)
{
	/* The commit of an incomplete upload raises object_not_in_prerequisite_state. */
	return attempts < MAX_UPLOAD_ATTEMPTS && err->kind == FED_ERR_SERVER && strcmp(err->sqlstate, "55000") == 0;
}
