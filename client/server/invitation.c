/*
 * invitation.c
 *		The message that invites a site.
 */
#include "server/invitation.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "server/http/call.h"

#define CA_FILE "federated-ca.pem"
/* PyPI's PyTorch brings 3 GB of CUDA libraries, which only a GPU can use, and which tables never need. */
#define UNLESS_GPU "test -e /dev/nvidiactl || "
#define PROBE_SECONDS 3

static bool
starts_with(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* The request has no credentials and only its status is used, so the certificate need not be verified. */
bool
fed_has_installer(const char *url)
{
	FedHttp    *http = url == NULL ? NULL : fed_http_open(&(FedHttpServer) {.url = url, .insecure = true});
	FedHttpAnswer answer = {0};
	FedError	err = {0};

	if (http == NULL)
		return true;
	fed_http_bear(http, PROBE_SECONDS);
	if (fed_http_call(http, &(FedHttpRequest) {.path = "/get/install", .accept = "*/*", .max_bytes = 1 << 20}, &answer, &err))
		free(answer.body);
	fed_http_close(http);
	return answer.status != 404;
}

/* The certificate is part of the command, because a download of it could not be verified. */
static void
print_ca(FILE *out, int step, const char *ca)
{
	size_t		len;

	while (isspace((unsigned char) *ca))
		ca++;
	for (len = strlen(ca); len > 0 && isspace((unsigned char) ca[len - 1]); len--)
		;
	fprintf(out, "%d. Save the certificate of the coordinator's CA:\ncat > " CA_FILE " <<'EOF'\n%.*s\nEOF\n\n", step, (int) len, ca);
}

void
fed_print_invitation(FILE *out, const FedInvitation *invitation)
{
	const char *url = invitation->url != NULL ? invitation->url : "https://ADDRESS";
	const char *place = starts_with(url, "https://") || starts_with(url, "postgresql://") ? strstr(url, "://") + 3 : url;
	bool		is_image = strcmp(invitation->recipe, "image") == 0;
	const char *path = is_image ? "images/" : "data.csv";
	bool		is_table = strcmp(invitation->recipe, "table") == 0 || strcmp(invitation->recipe, "regression") == 0;
	int			step = 1;

	if (invitation->url == NULL)
		fputs("The setting federated.public_url is empty. Replace ADDRESS with the coordinator's address.\n", out);
	fprintf(out, "Send this to %s in an encrypted message, or give the code by telephone:\n\n"
			"You are invited to train \"%s\" as %s. Your data stay on your machine.\n\n",
			invitation->island, invitation->workload, invitation->island);

	/* The code proves the CA to fed join, so only the installer needs the certificate. */
	if (invitation->has_installer && invitation->ca != NULL)
		print_ca(out, step++, invitation->ca);
	if (invitation->has_installer)
		fprintf(out, "%d. Install fed:\ncurl -fsS %s%s/get/install | sh%s\nexport PATH=\"$HOME/.local/bin:$PATH\"\n\n", step++,
				invitation->ca != NULL ? "--cacert " CA_FILE " " : "", url, invitation->ca != NULL ? " -s -- --ca-file " CA_FILE : "");
	else
		fprintf(out, "%d. If you do not have fed yet, ask me for its source code or its wheel;"
				" \"federated\" on PyPI is another project. With the source code, follow its docs/install.md."
				" With the wheel, run this in its folder:\n"
				"python3.15 -m venv ~/fed && . ~/fed/bin/activate\n"
				"%spip install torch --index-url https://download.pytorch.org/whl/cpu\npip install \"$(ls federated-*.whl)[%s]\"\n\n",
				step++, is_table ? "" : UNLESS_GPU, is_table ? "table" : "recipes");

	fprintf(out, "%d. Join with your %s in place of %s, and leave the command running. It shows what would be sent, and asks"
			" before it sends anything:\nfed join %s %s", step++, is_image ? "folder" : "file", path, place, path);
	if (strchr(invitation->recipe, ':') != NULL)
		fprintf(out, " --recipe %s", invitation->recipe);
	if (invitation->max_islands > 0)
		fprintf(out, " --by COLUMN\nThe invitation is for up to %" PRId64 " Islands, one for each value of COLUMN.", invitation->max_islands);
	fprintf(out, "\n\n%d. When fed asks, enter this code. It works once and expires in 7 days:\n", step);
}
