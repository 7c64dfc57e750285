/*
 * server.c
 *		Which server the options mean, and whether it is safe to talk to.
 */
#include "server.h"

#include <stdlib.h>
#include <strings.h>

#include "common/json.h"
#include "server/group_calls.h"
#include "server/http/url.h"
#include "server/tls.h"

bool
fed_find_server(const FedCommon *common, FedHttpServer *out, FedError *err)
{
	*out = (FedHttpServer) {common->url, common->ca_file, common->insecure};
	return fed_url_is_valid(common->url, err) && (common->insecure || fed_url_is_safe(common->url, err));
}

void
fed_check_ca_file(const FedCommon *common)
{
	if (common->ca_file != NULL && common->insecure)
		fed_warn_ignored("--ca-file", "with --insecure");
	else if (common->ca_file != NULL && strncasecmp(common->url, "http:", 5) == 0)
		fed_warn_ignored("--ca-file", "with an http:// address");
}

const char *
fed_token_file(const FedCommon *common)
{
	const char *file = common->token_file != NULL ? common->token_file : getenv("FED_TOKEN_FILE");

	return file == NULL || file[0] == '\0' ? NULL : file;
}

bool
fed_check_connection(const FedCommon *common, FedError *err)
{
	if (common->url == NULL && (common->token_file != NULL || common->ca_file != NULL))
		return fed_error_set(err, FED_ERR_USAGE, "%s needs --url", common->token_file != NULL ? "--token-file" : "--ca-file");
	if (common->url == NULL)
		return fed_conninfo_has_no_secret(common->dsn, err) && (common->insecure || fed_conninfo_is_safe(common->dsn, err));
	if (!fed_find_server(common, &(FedHttpServer) {0}, err))
		return false;
	fed_check_ca_file(common);
	if (fed_token_file(common) != NULL)
		return true;
	fed_error_set(err, FED_ERR_USAGE, "--url needs a token: use --token-file FILE or set FED_TOKEN_FILE");
	return fed_error_hint(err, "an Island gets its token from fed island enroll; a user gets a token from an administrator"
						  " and can save it with fed login");
}

static FedTransport *
new_transport(const FedCommon *common, double poll)
{
	FedTransport *t;

	if (common->url != NULL)
		return fed_transport_http(&(FedHttpServer) {common->url, common->ca_file, common->insecure}, fed_token_file(common), poll);
	t = fed_transport_pq(common->dsn, poll > 0);
	if (t != NULL)
		t->models = fed_transport_standby(common->dsn);
	return t;
}

FedTransport *
fed_open_transport(const FedCommon *common, double poll, int *exit_code)
{
	FedError	err = {0};
	FedTransport *t = NULL;
	const char *member = getenv("FED_MEMBER");

	if (member != NULL && member[0] == '\0')
		member = NULL;
	if (fed_check_connection(common, &err) && (member == NULL || fed_check_host_id(member, &err)) &&
		(t = new_transport(common, poll)) == NULL)
		fed_error_memory(&err);
	if (t == NULL)
	{
		*exit_code = fed_fail(NULL, &err);
		return NULL;
	}
	t->member = member;
	t->needs_version_check = true;
	return t;
}

json_t *
fed_call_for_object(FedTransport *t, const FedNamedCall *call, FedError *err)
{
	char	   *document = NULL;
	json_t	   *object = NULL;

	if (fed_named_call(t, call, &document, err))
		object = fed_json_parse(document, "the coordinator's response", FED_ERR_PROTOCOL, err);
	free(document);
	return object;
}
