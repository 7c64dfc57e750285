/*
 * invitation_test.c
 *		The message that invites a site, against the vectors that the Python package and the dashboard share.
 */
#include <stdlib.h>
#include <string.h>

#include "check.h"
#include "common/json.h"
#include "server/invitation.h"

static void
test_vector(const json_t *vector)
{
	const FedInvitation invitation = {"heart", "north", fed_json_text(vector, "recipe"), fed_json_text(vector, "url"),
		fed_json_text(vector, "ca"), json_is_true(json_object_get(vector, "has_installer")),
	json_integer_value(json_object_get(vector, "max_islands"))};
	char	   *text;
	size_t		len;
	FILE	   *out = open_memstream(&text, &len);

	fed_print_invitation(out, &invitation);
	fclose(out);
	if (!check(strcmp(text, fed_json_text(vector, "message")) == 0, fed_json_text(vector, "name")))
		fputs(text, stderr);
	free(text);
}

int
main(void)
{
	json_t	   *file = json_load_file("../test/vectors/invitations.json", 0, NULL);
	json_t	   *vectors = json_object_get(file, "vectors");

	check(json_array_size(vectors) > 0, "the vectors are read");
	for (size_t i = 0; i < json_array_size(vectors); i++)
		test_vector(json_array_get(vectors, i));
	json_decref(file);
	return checks_done();
}
