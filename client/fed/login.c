/*
 * login.c
 *		fed login, logout and connection.
 *
 * The login is a folder with login.json, the token and, if needed, the CA.
 * login.json is removed first and written last, so an interrupted fed login
 * cannot leave one coordinator's address with another's token. fed serve writes
 * a login.json with a connection string in place of the address, and with the
 * addresses of its API, for which that connection stands in.
 */
#include "login.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <termios.h>
#include <unistd.h>

#include "commands.h"
#include "common/file.h"
#include "common/json.h"
#include "common/log.h"
#include "common/stop.h"
#include "common/terminal.h"
#include "common/text.h"
#include "server/http/token.h"

#define MAX_CA_BYTES 1048576
#define PATH_SIZE 4096

static const char login_usage[] =
"usage: fed login URL [OPTION]...\n"
"  Checks a token and saves it with the coordinator's address and CA, so that later commands need no options.\n"
"  The options --dsn and --url and the PG* variables take precedence. Islands never use the login.\n"
"  URL                   address of the coordinator, [https://]HOST[:PORT][/PATH]\n"
"  --token-file FILE     file with the token, mode 0600 (default: FED_TOKEN_FILE, or else standard input)\n"
FED_TLS_USAGE FED_JSON_USAGE;

static const char logout_usage[] =
"usage: fed logout [--json]\n"
"  Deletes the saved login. The token stays valid until it expires or is revoked.\n"
FED_JSON_USAGE;

static const char connection_usage[] =
"usage: fed connection [OPTION]...\n"
"  Shows which coordinator a command with these options connects to. It does not connect.\n"
FED_COMMON_USAGE;

/* Static, because FedCommon points into it until the program ends. */
static struct
{
	char		folder[PATH_SIZE - 32];
	char		settings[PATH_SIZE];
	char		token[PATH_SIZE];
	char		ca[PATH_SIZE];
	char		url[2048];
	char		dsn[2048];
}			saved;

static bool
find_folder(FedError *err)
{
	const char *config = getenv("XDG_CONFIG_HOME");
	const char *home = getenv("HOME");

	if (config != NULL && config[0] == '/')
		snprintf(saved.folder, sizeof(saved.folder), "%s/federated/login", config);
	else if (home != NULL && home[0] != '\0')
		snprintf(saved.folder, sizeof(saved.folder), "%s/.config/federated/login", home);
	else
		return fed_error_set(err, FED_ERR_LOCAL, "neither HOME nor XDG_CONFIG_HOME is set");
	snprintf(saved.settings, PATH_SIZE, "%s/login.json", saved.folder);
	snprintf(saved.token, PATH_SIZE, "%s/token", saved.folder);
	snprintf(saved.ca, PATH_SIZE, "%s/ca.pem", saved.folder);
	return true;
}

/* The first of libpq's variables that is set and selects a database; NULL if none is. */
static const char *
database_variable(void)
{
	static const char *const names[] = {"PGSERVICE", "PGHOST", "PGHOSTADDR", "PGPORT", "PGDATABASE", "PGUSER"};

	for (size_t i = 0; i < sizeof(names) / sizeof(*names); i++)
	{
		const char *value = getenv(names[i]);

		if (value != NULL && value[0] != '\0')
			return names[i];
	}
	return NULL;
}

static bool
is_same_url(const char *url, const char *known)
{
	size_t		length = known == NULL ? 0 : strlen(known);

	return length > 0 && strncmp(url, known, length) == 0 && url[length + strspn(url + length, "/")] == '\0';
}

/* The dashboard's commands have --url. Without a token of their own, they use the login of fed serve. */
static bool
names_trial(const FedCommon *common, const json_t *login)
{
	const json_t *urls = json_object_get(login, "api_urls");

	for (size_t i = 0; common->url != NULL && fed_token_file(common) == NULL && i < json_array_size(urls); i++)
	{
		if (is_same_url(common->url, json_string_value(json_array_get(urls, i))))
			return true;
	}
	return false;
}

/*
 * Fills in what the options leave open from the saved login. --dsn, --url and
 * libpq's variables win over it, and its token goes to no other address than its
 * own. False if the login is needed but damaged.
 */
static bool
apply_login(FedCommon *common, FedError *err)
{
	json_t	   *login;
	bool		insecure;

	if (common->dsn != NULL || (common->url == NULL && database_variable() != NULL) ||
		!find_folder(NULL) || access(saved.settings, F_OK) != 0)
		return true;
	login = fed_json_load(saved.settings);
	fed_json_copy(login, "url", saved.url, sizeof(saved.url));
	fed_json_copy(login, "dsn", saved.dsn, sizeof(saved.dsn));
	insecure = json_is_true(json_object_get(login, "insecure"));
	if (names_trial(common, login))
		common->url = common->ca_file = NULL;
	json_decref(login);
	if (common->url == NULL && saved.dsn[0] != '\0')
	{
		common->dsn = saved.dsn;
		return true;
	}
	if (common->url == NULL && saved.url[0] == '\0')
	{
		fed_error_set(err, FED_ERR_LOCAL, "could not read the saved login in \"%s\"", saved.settings);
		return fed_error_hint(err, "run fed login again, or fed logout");
	}
	if (common->url != NULL && !is_same_url(common->url, saved.url))
		return true;
	/* FED_TOKEN_FILE belongs to --url: without that option it may be meant for another coordinator. */
	if (common->url == NULL ? common->token_file == NULL : fed_token_file(common) == NULL)
		common->token_file = saved.token;
	/* Only a command that relies on the saved address skips verification with it. */
	if (common->url == NULL)
	{
		common->url = saved.url;
		common->insecure |= insecure && common->ca_file == NULL;
	}
	if (common->ca_file == NULL && !common->insecure && access(saved.ca, F_OK) == 0)
		common->ca_file = saved.ca;
	return true;
}

/* Notices are left to each command, because its response repeats them. */
static void
print_warning(const char *text)
{
	if (strncmp(text, "WARNING:", strlen("WARNING:")) == 0)
		fed_print_lines(stderr, text, 4);
}

FedTransport *
fed_open_coordinator(FedCommon *common, int *exit_code)
{
	FedError	err = {0};
	FedTransport *t = NULL;

	if (!apply_login(common, &err))
		*exit_code = fed_fail(NULL, &err);
	else if ((t = fed_open_transport(common, 0, exit_code)) != NULL)
	{
		t->heard = print_warning;
		if (common->dsn == saved.dsn)
			t->connection_hint = "check that fed serve is running";
	}
	return t;
}

char *
fed_ask_secret(const char *prompt, FedError *err)
{
	struct termios before;
	struct termios hidden;
	char		line[FED_TOKEN_MAX] = "";
	char	   *token;

	if (tcgetattr(STDIN_FILENO, &before) != 0)
		return fed_text_argument("-", 4 * FED_TOKEN_MAX, err);
	hidden = before;
	hidden.c_lflag = (hidden.c_lflag & ~(tcflag_t) ECHO) | ECHONL;
	tcsetattr(STDIN_FILENO, TCSAFLUSH, &hidden);
	fputs(prompt, stderr);
	if (fgets(line, sizeof(line), stdin) == NULL)
		fputc('\n', stderr);
	tcsetattr(STDIN_FILENO, TCSANOW, &before);
	if ((token = strdup(line)) == NULL)
		fed_error_memory(err);
	return token;
}

static char *
read_token(const FedCommon *common, FedError *err)
{
	char	   *token = fed_token_file(common) != NULL ? fed_token_read(fed_token_file(common), err)
		: fed_ask_secret("Token: ", err);

	if (token == NULL || fed_token_trim(token))
		return token;
	free(token);
	fed_error_set(err, FED_ERR_USAGE, "standard input does not contain a token");
	fed_error_hint(err, "an administrator can issue a token with SELECT federated_issue_token('NAME', 'creator')");
	return NULL;
}

static bool
remove_file(const char *path, FedError *err)
{
	return unlink(path) == 0 || errno == ENOENT || fed_error_errno(err, "could not remove \"%s\"", path);
}

/* common->token_file is a file in the login's folder, which becomes the saved token. */
static bool
save(const FedCommon *common, FedError *err)
{
	bool		with_ca = common->ca_file != NULL && !common->insecure && strncmp(common->url, "http:", 5) != 0;
	size_t		length = 0;
	char	   *ca = with_ca ? fed_read_file(common->ca_file, MAX_CA_BYTES, &length, err) : NULL;
	json_t	   *login = json_pack("{s:s, s:b}", "url", common->url, "insecure", common->insecure);
	bool		ok = (!with_ca || ca != NULL) && (login != NULL || fed_error_memory(err)) && remove_file(saved.settings, err) &&
		(with_ca ? fed_write_file(saved.ca, ca, length, err) : remove_file(saved.ca, err)) &&
		(rename(common->token_file, saved.token) == 0 || fed_error_errno(err, "could not write \"%s\"", saved.token)) &&
		fed_json_save(saved.settings, login, err);

	json_decref(login);
	free(ca);
	return ok;
}

/* An earlier login is replaced only if the coordinator accepts the new token. */
static int
verify_and_save(const FedCommon *common)
{
	FedError	err = {0};
	int			code = FED_EXIT_OK;
	FedTransport *t = fed_open_transport(common, 0, &code);
	json_t	   *rows;

	if (t == NULL)
		return code;
	if (!fed_list_rows(t, &(FedListing) {"workloads", "id", "id"}, &rows, &err))
		code = fed_fail("could not log in", &err);
	else
	{
		json_decref(rows);
		if (save(common, &err))
			fed_log_event("logged_in", json_pack("{s:s}", "url", common->url), "logged in to %s", common->url);
		else
			code = fed_fail("could not save the login", &err);
	}
	fed_transport_free(t);
	return code;
}

int
fed_cmd_login(int argc, char **argv)
{
	FedCommon	common = {0};
	FedError	err = {0};
	const char *address;
	char		url[sizeof(saved.url)];
	char		candidate[PATH_SIZE];
	char	   *token = NULL;
	int			code;

	fed_options_parse(argc, argv, login_usage, fed_no_options, &common, &address, 1);
	fed_log_configure(false, common.json);
	snprintf(url, sizeof(url), "%s%s", strstr(address, "://") == NULL ? "https://" : "", address);
	for (size_t length = strlen(url); length > 0 && url[length - 1] == '/'; length--)
		url[length - 1] = '\0';
	common.url = url;
	if (!find_folder(&err) || (token = read_token(&common, &err)) == NULL)
		return fed_stop_requested() ? 130 : fed_fail("could not log in", &err);
	snprintf(candidate, sizeof(candidate), "%s/token.%d", saved.folder, (int) getpid());
	common.token_file = candidate;
	if (fed_make_directory(saved.folder, &err) && fed_write_file(candidate, token, strlen(token), &err))
		code = verify_and_save(&common);
	else
		code = fed_fail("could not save the login", &err);
	unlink(candidate);
	free(token);
	if (code == FED_EXIT_OK && database_variable() != NULL)
		fed_log_warning("%s is set and takes precedence over the login; unset it to use the login", database_variable());
	return code;
}

int
fed_cmd_logout(int argc, char **argv)
{
	FedCommon	common = {0};
	FedError	err = {0};
	bool		existed;

	fed_options_parse(argc, argv, logout_usage, fed_no_options, &common, NULL, 0);
	fed_log_configure(false, common.json);
	existed = find_folder(NULL) && access(saved.settings, F_OK) == 0;
	if (!find_folder(&err) || !remove_file(saved.settings, &err) || !remove_file(saved.token, &err))
		return fed_fail("could not log out", &err);
	fed_remove_tree(saved.folder);
	fed_log_event("logged_out", NULL, existed ? "logged out" : "you were not logged in");
	return FED_EXIT_OK;
}

static void
print_connection(const FedCommon *common, const char *source)
{
	if (common->url != NULL)
		fed_print_message(stdout, "coordinator: %s (from %s)\ntoken file: %s\n",
						  common->url, source, fed_token_file(common));
	else if (common->dsn != NULL)
		fed_print_message(stdout, "coordinator: the database \"%s\" (from %s)\n", common->dsn, source);
	else
		fed_print_message(stdout, "coordinator: the database that psql connects to (from %s)\n", source);
	if (common->ca_file != NULL)
		printf("CA file: %s\n", common->ca_file);
	if (common->insecure)
		puts("The coordinator's identity is not verified.");
}

/* The Python package's commands get their settings from here, so that both programs follow the same rules. */
int
fed_cmd_connection(int argc, char **argv)
{
	FedCommon	common = {0};
	FedError	err = {0};
	const char *source;
	char	   *token = NULL;
	json_t	   *settings;

	fed_options_parse(argc, argv, connection_usage, fed_no_options, &common, NULL, 0);
	fed_log_configure(false, false);
	source = common.url != NULL ? "--url" : common.dsn != NULL ? "--dsn" : database_variable();
	if (!apply_login(&common, &err) || !fed_check_connection(&common, &err) ||
		(common.url != NULL && (token = fed_token_read(fed_token_file(&common), &err)) == NULL))
		return fed_fail(NULL, &err);
	free(token);
	if (source == NULL)
		source = common.url != NULL ? "fed login" : common.dsn != NULL ? "fed serve" : "libpq's defaults";
	if (!common.json)
	{
		print_connection(&common, source);
		return FED_EXIT_OK;
	}
	settings = json_pack("{s:s, s:s?, s:s?, s:s?, s:s?, s:b}", "source", source, "dsn", common.dsn, "url", common.url,
						 "token_file", common.url == NULL ? NULL : fed_token_file(&common), "ca_file", common.ca_file,
						 "insecure", common.insecure);
	if (settings == NULL)
		return fed_usage_error(connection_usage, "the connection settings are not valid UTF-8");
	json_dumpf(settings, stdout, JSON_COMPACT);
	putchar('\n');
	json_decref(settings);
	return FED_EXIT_OK;
}
