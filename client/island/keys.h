/*
 * keys.h
 *		The trust file of a running Island.
 */
#ifndef FED_ISLAND_KEYS_H
#define FED_ISLAND_KEYS_H

#include <sys/stat.h>

#include "masks/member.h"

typedef struct FedKeys
{
	const char *path;			/* of the trust file; NULL if the Island has no identity, or its group reads it */
	struct stat loaded;			/* the file when it was last read */
	bool		reported;		/* the coordinator knows the keys in it */
} FedKeys;

/*
 * Reloads member->trust if the file has changed, and tells the coordinator which
 * keys are trusted, so that it can warn before a session starts. Never fails:
 * a file that cannot be read leaves the earlier keys in force, with a warning.
 */
extern void fed_keys_refresh(FedKeys *keys, FedMember *member);

/* Only the first half of that. Returns whether member->trust was replaced. */
extern bool fed_keys_reload(FedKeys *keys, FedMember *member);

#endif							/* FED_ISLAND_KEYS_H */
