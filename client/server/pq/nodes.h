/*
 * nodes.h
 *		Slices of an update, straight to the servers that keep them.
 *
 * A large model may lie on several servers, the nodes. Their coordinator says
 * which takes what, and afterwards what has arrived.
 */
#ifndef FED_SERVER_PQ_NODES_H
#define FED_SERVER_PQ_NODES_H

#include <libpq-fe.h>

#include "server/transport.h"

/*
 * Sends what the coordinator has listed, with sql, to which update, slice, hash
 * and data are given. Connects to nodes as to the coordinator: as the same user
 * of the same database, and by the same rule of tls.h.
 * False, and err filled, as soon as anything goes wrong; the rest is not sent then.
 */
extern bool fed_nodes_put(PGconn *coordinator, const char *sql, const FedDirectUpload *upload, FedError *err);

#endif							/* FED_SERVER_PQ_NODES_H */
