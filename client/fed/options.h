/*
 * options.h
 *		The command line: what every command shares.
 */
#ifndef FED_FED_OPTIONS_H
#define FED_FED_OPTIONS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/error.h"

/* An option: --name VALUE into *text, or, with a NULL text, a switch. */
typedef struct FedOption
{
	const char *name;			/* with its hyphens; NULL ends the list */
	const char **text;
	bool	   *flag;
	void		(*each) (void *arg, const char *value); /* repeatable, instead of text */
	void	   *arg;
} FedOption;

typedef struct FedCommon
{
	const char *dsn;
	const char *url;
	const char *token_file;
	const char *ca_file;
	bool		insecure;
	bool		json;
} FedCommon;

extern const FedOption fed_no_options[];

/*
 * Reads options and exactly n_positional others. Prints what is wrong and
 * exits with 2; --help prints the usage and exits with 0. An option counts only
 * if usage has a line for it, so that no option can be undocumented.
 */
extern void fed_options_parse(int argc, char **argv, const char *usage, const FedOption *own, FedCommon *common,
							  const char **positional, int n_positional);

/* The same for a varying number of arguments, which it returns. */
extern int	fed_options_parse_up_to(int argc, char **argv, const char *usage, const FedOption *own, FedCommon *common,
									const char **positional, int max_positional);

/* For an option that is harmless here. reason: "without --url". */
extern void fed_warn_ignored(const char *option, const char *reason);

/* The best answer to "did you mean" so far; name is NULL if nothing is close. */
typedef struct FedSuggestion
{
	const char *name;
	int			distance;
} FedSuggestion;

/* Suggests name if what was typed is close to word. */
extern void fed_suggest(FedSuggestion *best, const char *typed, const char *word, const char *name);

/* Prints what is wrong and the forms of the command; its exit code. */
extern int	fed_usage_error(const char *usage, const char *format,...) __attribute__((format(printf, 2, 3)));

/* A number from min on; anything else is a usage error. */
extern int64_t fed_option_int(const char *name, const char *text, int64_t min, int64_t missing);
extern double fed_option_seconds(const char *name, const char *text, double missing);

/* Prints the error and gives its exit code. */
extern int	fed_fail(const char *context, const FedError *err);

/* Of the text of --capabilities, in bytes. */
#define FED_MAX_CAPABILITIES 1048576
#define FED_MAX_CONFIG 1048576

#define FED_JSON_USAGE \
	"  --json                print JSON, one document per line\n"

#define FED_TLS_USAGE \
	"  --ca-file FILE        certificates of a private CA (default: CURL_CA_BUNDLE, SSL_CERT_FILE or the system's)\n" \
	"  --insecure            do not verify the identity of a remote coordinator\n"

#define FED_COMMON_USAGE \
	"  --dsn CONNINFO        libpq connection string without a password (default: the PG* variables)\n" \
	"  --url URL             address of the coordinator, https://HOST[:PORT][/PATH]\n" \
	"  --token-file FILE     file with the token for --url, mode 0600 (default: FED_TOKEN_FILE)\n" \
	FED_TLS_USAGE FED_JSON_USAGE

#endif							/* FED_FED_OPTIONS_H */
