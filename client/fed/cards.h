/*
 * cards.h
 *		A session as a person sees it: a bar, and a card per participant.
 */
#ifndef FED_FED_CARDS_H
#define FED_FED_CARDS_H

#include "server/session.h"

typedef struct FedCards
{
	int			lines;			/* drawn last, on a terminal */
	bool		has_estimate;	/* a log has named the expected end */
	char		stage[512];		/* of the log's last line */
	char		notices[sizeof(((FedSession *) NULL)->notices)];	/* likewise */
} FedCards;

/* Shows what has changed: redrawn in place on a terminal, else one line a round. */
extern void fed_cards_show(FedCards *cards, const FedSession *session);

/* Once, with whole lines and no terminal codes. */
extern void fed_cards_print(const FedSession *session);

#endif							/* FED_FED_CARDS_H */
