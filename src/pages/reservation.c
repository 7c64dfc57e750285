/*
 * reservation.c
 *		Reserves storage for an upload without waiting for other transactions to end.
 *
 * A committed reservation is a row of federated.vectors. Until then other transactions cannot see that row, so the
 * reservation is also published as an advisory lock whose tag holds its size. One lock held until the commit would be
 * simpler, but any creator's open transaction would then block everybody's imports, and batches could deadlock.
 */
#include "postgres.h"

#include "access/xact.h"
#include "base/compat.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "storage/lock.h"
#include "utils/snapmgr.h"

/*
 * A reservation's tag is (database, transaction, blocks, class). The class varies, so that two of equal size stay two
 * locks. SQL's advisory locks have the classes 1 and 2, so no user can forge one.
 */
#define CHECK_CLASS 0xBFFF
#define FIRST_RESERVATION_CLASS 0xC000

PG_FUNCTION_INFO_V1(federated_reserve_storage);

/* Returns the bytes that other transactions have reserved, and that the snapshot does not show. */
static int64
uncommitted_bytes(const LockData *locks, Snapshot snapshot)
{
	int64		blocks = 0;

	for (int i = 0; i < locks->nelements; i++)
	{
		const LOCKTAG *tag = &locks->locks[i].locktag;

		if (tag->locktag_type == LOCKTAG_ADVISORY && tag->locktag_field1 == MyDatabaseId &&
			tag->locktag_field4 >= FIRST_RESERVATION_CLASS && tag->locktag_field2 != GetTopTransactionIdIfAny() &&
			XidInMVCCSnapshot(tag->locktag_field2, snapshot))
			blocks += tag->locktag_field3;
	}
	return blocks * BLCKSZ;
}

static void
check_reservation(int64 bytes, int64 disk_bytes)
{
	/* The locks are read first, so that a transaction that commits now is in the list or in the snapshot. */
	const LockData *locks = GetLockStatusData();
	Oid			types[] = {INT8OID, INT8OID, INT8OID};
	Datum		values[] = {Int64GetDatum(bytes), Int64GetDatum(disk_bytes), 0};

	/* In REPEATABLE READ, the transaction's own snapshot would miss recent reservations. */
	PushActiveSnapshot(GetLatestSnapshot());
	values[2] = Int64GetDatum(uncommitted_bytes(locks, GetActiveSnapshot()));
	SPI_connect();
	if (SPI_execute_with_args("SELECT federated.check_reservation($1, $2, $3)", lengthof(types), types, values, NULL,
							  true, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not check the free storage");
	SPI_finish();
	PopActiveSnapshot();
}

static void
publish_reservation(int64 bytes)
{
	static uint16 serial = 0;
	uint32		blocks = (uint32) Min(bytes / BLCKSZ, PG_UINT32_MAX);
	LOCKTAG		tag;

	serial++;
	SET_LOCKTAG_ADVISORY(tag, MyDatabaseId, GetTopTransactionId(), blocks, FIRST_RESERVATION_CLASS | serial);
	(void) LockAcquire(&tag, ShareLock, false, false);
}

/* federated.reserve_storage(bytes bigint, disk_bytes bigint) returns void */
Datum
federated_reserve_storage(PG_FUNCTION_ARGS)
{
	int64		bytes = PG_GETARG_INT64(0);
	LOCKTAG		check;

	/* An upload that has reserved its space can resume even when the storage is full. */
	if (bytes <= 0)
		PG_RETURN_VOID();
	SET_LOCKTAG_ADVISORY(check, MyDatabaseId, 0, 0, CHECK_CLASS);
	(void) LockAcquire(&check, ExclusiveLock, false, false);
	check_reservation(bytes, PG_GETARG_INT64(1));
	publish_reservation(bytes);
	LockRelease(&check, ExclusiveLock, false);
	PG_RETURN_VOID();
}
