/*
 * options.c
 *		The command line: what every command shares.
 */
#include "options.h"

#include <errno.h>
#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/log.h"
#include "common/terminal.h"

/* Where "usage: fed OBJECT VERB …" and its other forms end, and the explanations begin. */
static const char *
end_of_forms(const char *usage)
{
	const char *line = usage;

	while (*line != '\0' && (line == usage || strncmp(line, "       fed ", 11) == 0))
		line += strcspn(line, "\n") + 1;
	return line;
}

/* The length of "fed OBJECT VERB" at the beginning of a form: its words in lower case. */
static int
command_length(const char *form)
{
	size_t		length = strspn(form, "abcdefghijklmnopqrstuvwxyz ");

	return (int) (form[length - 1] == ' ' ? length - 1 : length);
}

/* All options of a command fill more than a screen, on which the message would be lost. */
int
fed_usage_error(const char *usage, const char *format,...)
{
	const char *command = usage + strlen("usage: ");
	va_list		args;
	char	   *problem;

	va_start(args, format);
	if (vasprintf(&problem, format, args) >= 0)
	{
		fed_print_message(stderr, "fed: %s\n%.*s%.*s --help shows all options.\n", problem,
						  (int) (end_of_forms(usage) - usage), usage, command_length(command), command);
		free(problem);
	}
	va_end(args);
	return FED_EXIT_USAGE;
}

void
fed_warn_ignored(const char *option, const char *reason)
{
	fed_print_message(stderr, "fed: warning: %s has no effect %s\n", option, reason);
}

#define MAX_WORD 40

/* Insertions, deletions, substitutions and swaps of neighbours that turn one word into the other. */
static int
edit_distance(const char *a, int n, const char *b, int m)
{
	int			d[MAX_WORD + 1][MAX_WORD + 1];

	for (int i = 0; i <= n; i++)
	{
		for (int j = 0; j <= m; j++)
		{
			if (i == 0 || j == 0)
			{
				d[i][j] = i + j;
				continue;
			}
			d[i][j] = MIN(d[i - 1][j - 1] + (a[i - 1] != b[j - 1]), MIN(d[i - 1][j], d[i][j - 1]) + 1);
			if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1])
				d[i][j] = MIN(d[i][j], d[i - 2][j - 2] + 1);
		}
	}
	return d[n][m];
}

void
fed_suggest(FedSuggestion *best, const char *typed, const char *word, const char *name)
{
	size_t		n = strlen(typed);
	size_t		m = strlen(word);
	int			distance;

	if (n > MAX_WORD || m > MAX_WORD)
		return;
	distance = n >= 4 && n < m && strncmp(typed, word, n) == 0 ? 1 : edit_distance(typed, (int) n, word, (int) m);
	if (distance <= (n < 7 ? 1 : 2) && (best->name == NULL || distance < best->distance))
		*best = (FedSuggestion) {name, distance};
}

const FedOption fed_no_options[] = {{NULL}};

static const FedOption *
find(const FedOption *options, const char *name)
{
	for (; options->name != NULL; options++)
	{
		if (strcmp(options->name, name) == 0)
			return options;
	}
	return NULL;
}

/* Whether the help text has a line for the option. */
static bool
is_listed(const char *usage, const char *name)
{
	char		line[MAX_WORD + 8];

	snprintf(line, sizeof(line), "\n  %s ", name);
	return strstr(usage, line) != NULL;
}

typedef struct Parser
{
	const char *usage;
	const FedOption *own;
	const FedOption *shared;
	uint64_t	seen[2];		/* a bit for each own and each shared option */
} Parser;

static int
refuse_option(const Parser *p, const char *name)
{
	FedSuggestion best = {0};

	for (const FedOption *o = p->own; o->name != NULL; o++)
		fed_suggest(&best, name, o->name, o->name);
	for (const FedOption *o = p->shared; o->name != NULL; o++)
	{
		if (is_listed(p->usage, o->name))
			fed_suggest(&best, name, o->name, o->name);
	}
	if (best.name == NULL)
		return fed_usage_error(p->usage, "unknown option %s", name);
	return fed_usage_error(p->usage, "unknown option %s; did you mean %s?", name, best.name);
}

/* Stores the option in argument; true if it took next as its value. */
static bool
store(Parser *p, const char *argument, const char *next)
{
	const char *equals = strchr(argument, '=');
	const char *value = equals != NULL ? equals + 1 : next;
	const FedOption *option;
	char		name[200];
	bool		shared;
	uint64_t	bit;

	snprintf(name, sizeof(name), "%.*s", (int) strcspn(argument, "="), argument);
	shared = find(p->own, name) == NULL;
	option = find(shared ? p->shared : p->own, name);
	if (option == NULL || !is_listed(p->usage, option->name))
		exit(refuse_option(p, name));
	if (option->flag != NULL && equals != NULL)
		exit(fed_usage_error(p->usage, "%s does not take a value", name));
	if (option->flag == NULL && value == NULL)
		exit(fed_usage_error(p->usage, "%s needs a value", name));
	bit = UINT64_C(1) << (option - (shared ? p->shared : p->own));
	if (option->flag != NULL)
		*option->flag = true;
	else if (option->each != NULL)
		option->each(option->arg, value);
	else
	{
		if ((p->seen[shared] & bit) != 0 && strcmp(*option->text, value) != 0)
			fed_print_message(stderr, "fed: warning: %s is given more than once; the last value is used\n", name);
		*option->text = value;
	}
	p->seen[shared] |= bit;
	return option->flag == NULL && equals == NULL;
}

int
fed_options_parse_up_to(int argc, char **argv, const char *usage, const FedOption *own, FedCommon *common,
						const char **positional, int max_positional)
{
	const FedOption shared[] = {
		{"--dsn", &common->dsn}, {"--url", &common->url}, {"--token-file", &common->token_file},
		{"--ca-file", &common->ca_file}, {"--insecure", NULL, &common->insecure}, {"--json", NULL, &common->json}, {NULL}
	};
	Parser		parser = {usage, own, shared};
	bool		options_ended = false;
	int			found = 0;

	for (int i = 0; i < argc; i++)
	{
		if (options_ended || argv[i][0] != '-')
		{
			if (found == max_positional)
				exit(fed_usage_error(usage, "unexpected argument \"%s\"", argv[i]));
			positional[found++] = argv[i];
		}
		else if (strcmp(argv[i], "--") == 0)
			options_ended = true;
		else if (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-h") == 0)
		{
			fed_print_help(stdout, usage);
			exit(FED_EXIT_OK);
		}
		else
			i += store(&parser, argv[i], i + 1 < argc ? argv[i + 1] : NULL);
	}
	if (common->url != NULL && common->dsn != NULL)
		exit(fed_usage_error(usage, "--dsn and --url cannot be used together"));
	return found;
}

void
fed_options_parse(int argc, char **argv, const char *usage, const FedOption *own, FedCommon *common,
				  const char **positional, int n_positional)
{
	if (fed_options_parse_up_to(argc, argv, usage, own, common, positional, n_positional) < n_positional)
		exit(fed_usage_error(usage, "an argument is missing"));
}

int64_t
fed_option_int(const char *name, const char *text, int64_t min, int64_t missing)
{
	char	   *end;
	long long	value;

	if (text == NULL)
		return missing;
	errno = 0;
	value = strtoll(text, &end, 10);
	if (end == text || *end != '\0' || errno == ERANGE || value < min)
	{
		fed_print_message(stderr, "fed: %s must be an integer of at least %lld, not \"%s\"\n",
						  name, (long long) min, text);
		exit(FED_EXIT_USAGE);
	}
	return value;
}

double
fed_option_seconds(const char *name, const char *text, double missing)
{
	char	   *end;
	double		value;

	if (text == NULL)
		return missing;
	value = strtod(text, &end);
	if (end == text || *end != '\0' || !isfinite(value) || value <= 0)
	{
		fed_print_message(stderr, "fed: %s must be a positive number of seconds, not \"%s\"\n", name, text);
		exit(FED_EXIT_USAGE);
	}
	return value;
}

int
fed_fail(const char *context, const FedError *err)
{
	/* Without a context it is an Island that has nothing to finish. */
	if (err->kind != FED_ERR_STOPPED || context != NULL)
		fed_log_error(context, err);
	return fed_error_exit_code(err);
}
