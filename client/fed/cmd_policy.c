/*
 * cmd_policy.c
 *		fed island policy: check a policy file without running an Island.
 */
#include <jansson.h>

#include "commands.h"
#include "common/log.h"
#include "options.h"
#include "round/policy.h"

static const char usage[] =
"usage: fed island policy FILE [--json]\n"
"  Checks a policy file. The exit status is 2 if an Island would refuse it.\n"
"  FILE                  the policy, for --policy of fed join and fed island run\n"
FED_JSON_USAGE;

int
fed_cmd_island_policy(int argc, char **argv)
{
	FedCommon	common = {0};
	FedError	err = {0};
	const char *path;
	FedPolicy  *policy;

	fed_options_parse(argc, argv, usage, fed_no_options, &common, &path, 1);
	fed_log_configure(false, common.json);
	policy = fed_policy_load(path, &err);
	if (policy == NULL)
	{
		fed_fail(path, &err);
		return FED_EXIT_USAGE;
	}
	fed_policy_free(policy);
	fed_log_event("valid", json_pack("{s:s}", "file", path), "the policy in %s is valid", path);
	return FED_EXIT_OK;
}
