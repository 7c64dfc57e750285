/*
 * sender.h
 *		Uploads the slices of an update or a model, several at a time.
 */
#ifndef FED_SERVER_SENDER_H
#define FED_SERVER_SENDER_H

#include "server/transport.h"

typedef struct FedUpload
{
	bool		of_model;		/* these three as in FedOutgoing */
	int64_t		id;
	FedSection	section;
	uint64_t	bytes;
	const FedSliceSet *present; /* slices that the server has already */

	/*
	 * Sets the slice's data and hash. place is below FED_SLICES_IN_FLIGHT; both must
	 * stay valid until the same place is loaded again.
	 */
	bool		(*load) (const void *arg, int place, FedOutgoing *slice, FedError *err);
	const void *arg;

	const FedStep *step;
	uint64_t	before;			/* for step: bytes of earlier sections */
	uint64_t	total;			/* and of all sections */
} FedUpload;

/*
 * True when the server has stored all slices, or has rejected one of an update,
 * which out then says. out must not be a rejection to begin with.
 */
extern bool fed_send_slices(FedTransport *t, const FedUpload *upload, FedReply *out, FedError *err);

/*
 * Says whether to begin the upload of a model or base again, after this many attempts have failed. Slices are not
 * flushed before the upload's commit, so a crash or failover can lose some that were acknowledged.
 */
extern bool fed_should_resend(const FedError *err, int attempts);

#endif							/* FED_SERVER_SENDER_H */
