/*
 * restore.c
 *		Rows of the extension's tables that come out of a dump.
 *
 * Only a restore copies rows into tables that are members of the extension.
 * Their foreign keys are there before them, and pg_restore -j keeps no order
 * among tables: each COPY runs as with --disable-triggers, which a superuser
 * may. Until the last connection that has copied such rows is closed, the
 * database is not whole. It holds an advisory lock for that, which the worker
 * asks for: any other kind goes with the first error.
 */
#include "postgres.h"

#include "base/compat.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "commands/extension.h"
#include "commands/trigger.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "storage/lock.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "worker/extension.h"
#include "worker/restore.h"
#include "worker/wake.h"

/* Each goes together with itself, but not with the other. */
#define RESTORE_LOCK	RowExclusiveLock
#define LOOK_LOCK		ShareLock

/* Users' advisory locks have 1 or 2 here. */
#define LOCK_KIND		3

PG_FUNCTION_INFO_V1(federated_restore_runs);
PG_FUNCTION_INFO_V1(federated_hold_restores);

static void
hold_until_disconnect(void)
{
	LOCKTAG		tag;

	SET_LOCKTAG_ADVISORY(tag, MyDatabaseId, 0, 0, LOCK_KIND);
	(void) LockAcquire(&tag, RESTORE_LOCK, true, false);
}

/* Returns the table's OID if it is a member of the extension, else InvalidOid. */
static Oid
member_table(RangeVar *name)
{
	Oid			extension = get_extension_oid(FED_EXTENSION_NAME, true);
	Oid			table = RangeVarGetRelid(name, NoLock, true);

	if (!OidIsValid(extension) || !OidIsValid(table) ||
		getExtensionOfObject(RelationRelationId, table) != extension)
		return InvalidOid;
	return table;
}

/*
 * fed_restore_begin prepares a COPY into a table of the extension.
 *
 * Returns what fed_restore_end() is to be called with after the statement; 0
 * for any other statement.
 */
int
fed_restore_begin(Node *statement)
{
	int			nest_level;

	if (!IsA(statement, CopyStmt) || !castNode(CopyStmt, statement)->is_from || !superuser())
		return 0;

	if (!OidIsValid(member_table(castNode(CopyStmt, statement)->relation)))
		return 0;

	hold_until_disconnect();
	fed_wake_at_commit(FED_WAKE_WORKER);
	nest_level = NewGUCNestLevel();
	(void) set_config_option("session_replication_role", "replica", PGC_SUSET, PGC_S_SESSION,
							 GUC_ACTION_SAVE, true, 0, false);
	return nest_level;
}

/* fed_restore_end has triggers fire again; an error does so by itself. */
void
fed_restore_end(int nest_level)
{
	if (nest_level != 0)
		AtEOXact_GUC(true, nest_level);
}

/*
 * fed_restore_keep_screen enables the trigger "screen" again after a statement
 * that has disabled or enabled all triggers of one of the extension's tables.
 *
 * A restore with --disable-triggers does so around the rows of each table. An old
 * dump can have values that Islands must not read, and only this
 * trigger moves them out of the table.
 */
void
fed_restore_keep_screen(Node *statement)
{
	bool		all_triggers = false;
	ListCell   *cell;
	Oid			table;
	char	   *name;

	if (!IsA(statement, AlterTableStmt))
		return;
	foreach(cell, castNode(AlterTableStmt, statement)->cmds)
	{
		AlterTableType type = lfirst_node(AlterTableCmd, cell)->subtype;

		all_triggers |= type == AT_DisableTrigAll || type == AT_EnableTrigAll;
	}
	if (!all_triggers)
		return;
	table = member_table(castNode(AlterTableStmt, statement)->relation);
	if (!OidIsValid(table) || !OidIsValid(get_trigger_oid(table, "screen", true)))
		return;

	name = quote_qualified_identifier(get_namespace_name(get_rel_namespace(table)), get_rel_name(table));
	SPI_connect();
	if (SPI_execute(psprintf("ALTER TABLE %s ENABLE ALWAYS TRIGGER screen", name), false, 0) != SPI_OK_UTILITY)
		elog(ERROR, "could not enable trigger \"screen\" of table %s", name);
	SPI_finish();
}

/* restore_runs() returns boolean: whether another connection has copied rows of a dump, and is open. */
Datum
federated_restore_runs(PG_FUNCTION_ARGS)
{
	LOCKTAG		tag;

	SET_LOCKTAG_ADVISORY(tag, MyDatabaseId, 0, 0, LOCK_KIND);
	if (LockAcquire(&tag, LOOK_LOCK, false, true) == LOCKACQUIRE_NOT_AVAIL)
		PG_RETURN_BOOL(true);
	LockRelease(&tag, LOOK_LOCK, false);
	PG_RETURN_BOOL(false);
}

/*
 * hold_restores() returns void: none begins before the end of this transaction.
 * What the worker writes because of rows that it sees could else come before the
 * dump's own, and end the restore. One that runs already is not waited for.
 */
Datum
federated_hold_restores(PG_FUNCTION_ARGS)
{
	LOCKTAG		tag;

	SET_LOCKTAG_ADVISORY(tag, MyDatabaseId, 0, 0, LOCK_KIND);
	(void) LockAcquire(&tag, LOOK_LOCK, false, true);
	PG_RETURN_VOID();
}
