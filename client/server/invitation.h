/*
 * invitation.h
 *		The message that invites a site. test/vectors/invitations.json keeps it equal to the Python package's.
 */
#ifndef FED_SERVER_INVITATION_H
#define FED_SERVER_INVITATION_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

typedef struct FedInvitation
{
	const char *workload;
	const char *island;
	const char *recipe;
	const char *url;			/* NULL: the coordinator does not know its address */
	const char *ca;				/* certificate of a private CA, or NULL */
	bool		has_installer;
	int64_t		max_islands;	/* 0: not a group */
} FedInvitation;

/* False only if the coordinator answers that it has none: sites may reach an address that this machine cannot. */
extern bool fed_has_installer(const char *url);

/* Prints everything but the code, which follows it. */
extern void fed_print_invitation(FILE *out, const FedInvitation *invitation);

#endif							/* FED_SERVER_INVITATION_H */
