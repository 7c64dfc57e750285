/*
 * settings.h
 *		The federated.* configuration parameters.
 */
#ifndef FED_BASE_SETTINGS_H
#define FED_BASE_SETTINGS_H

typedef enum FedUpdateDurability
{
	FED_UPDATES_LOGGED,
	FED_UPDATES_UNLOGGED,
} FedUpdateDurability;

extern int	fed_setting_aggregation_chunk;	/* slices per transaction */
extern int	fed_setting_aggregator_workers;	/* 0 = choose */
extern int	fed_setting_credit_limit;		/* credits, -1 = unlimited */
extern char *fed_setting_databases;			/* comma-separated, "" = find them */
extern int	fed_setting_distribute_from;	/* MB, -1 = never */
extern char *fed_setting_dp_test_seed;		/* "" = noise from the operating system */
extern int	fed_setting_event_retention;	/* seconds, -1 = for ever */
extern bool fed_setting_failover_keeps_books;	/* nothing committed is ever lost */
extern int	fed_setting_import_retention;	/* seconds, -1 = for ever */
extern int	fed_setting_poll_rate;			/* per second */
extern int	fed_setting_island_timeout;		/* seconds */
extern int	fed_setting_max_storage;		/* MB, 0 = unlimited */
extern char *fed_setting_node_addresses;	/* "" = as Citus has them, or "none" */
extern int	fed_setting_outage_timeout;		/* seconds */
extern bool fed_setting_owner_invites;
extern char *fed_setting_public_ca; /* "" = a public authority */
extern char *fed_setting_public_url;	/* "" = unknown */
extern int	fed_setting_request_timeout;	/* seconds, 0 = unlimited */
extern int	fed_setting_session_retention;	/* seconds, -1 = for ever */
extern char *fed_setting_tablespace;		/* "" = the database's default */
extern int	fed_setting_trash_retention;	/* seconds, 0 = none */
extern int	fed_setting_update_durability;	/* FedUpdateDurability */
extern int	fed_setting_upload_wal_size;	/* MB, -1 = estimated */
extern PGDLLEXPORT bool fed_setting_webhook_allow_http;
extern PGDLLEXPORT bool fed_setting_webhook_allow_private;
extern PGDLLEXPORT char *fed_setting_webhook_ca_file;	/* "" = the system's */
extern PGDLLEXPORT int	fed_setting_webhook_connections;
extern int	fed_setting_webhook_limit;		/* subscriptions per owner */
extern int	fed_setting_webhook_max_attempts;
extern int	fed_setting_webhook_receiver_connections;
extern int	fed_setting_webhook_retention;	/* seconds */
extern int	fed_setting_webhook_retry_delay;	/* ms */
extern PGDLLEXPORT int	fed_setting_webhook_timeout;	/* ms */
extern PGDLLEXPORT bool fed_setting_webhooks;			/* send */
extern bool fed_setting_worker;				/* drive sessions automatically */
extern int	fed_setting_worker_interval;	/* ms */

extern void fed_settings_define(void);

#endif							/* FED_BASE_SETTINGS_H */
