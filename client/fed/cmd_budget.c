/*
 * cmd_budget.c
 *		fed island budget: reads a privacy ledger with the accountant that enforces it.
 */
#include <stdio.h>

#include "commands.h"
#include "options.h"
#include "round/budget/account.h"
#include "round/record_privacy.h"

static const char usage[] =
"usage: fed island budget TERMS\n"
"  Prints the record-level epsilon that a workload (spent) and all workloads (site_spent) have spent on some data.\n"
"  TERMS                 the value of fed island run --record-privacy\n";

int
fed_cmd_island_budget(int argc, char **argv)
{
	const char *argument;
	FedError	err = {0};
	json_t	   *terms;
	double		by_workload = 0;
	double		by_site = 0;
	bool		ok;

	fed_options_parse(argc, argv, usage, fed_no_options, &(FedCommon) {0}, &argument, 1);
	terms = fed_record_terms(argument, &err);
	ok = terms != NULL && fed_budget_spent(terms, &by_workload, &by_site, &err);
	json_decref(terms);
	if (!ok)
		return fed_fail(NULL, &err);
	printf("{\"spent\": %.17g, \"site_spent\": %.17g}\n", by_workload, by_site);
	return FED_EXIT_OK;
}
