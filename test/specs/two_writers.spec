# Writers that share a table do not interleave their pages. Each writes 20 here.
setup
{
	SELECT federated.create_page_table('regress_writers');
	CREATE FUNCTION write_pages(slice integer) RETURNS void LANGUAGE sql
		AS $$ SELECT federated.write_slice('regress_writers', 1, slice, convert_to(repeat(slice::text, 161280), 'UTF8')) $$;
}
teardown
{
	DROP TABLE federated.regress_writers;
	DROP FUNCTION write_pages;
}

# An uncommitted row with the same key stops the first writer in the middle of its slice.
session holder
step hold		{ BEGIN; INSERT INTO federated.regress_writers VALUES (1, 10, ''); }
step release	{ ROLLBACK; }

session first
step first		{ SELECT write_pages(0); }

session second
step second		{ SELECT write_pages(1); }
step insert		{ INSERT INTO federated.regress_writers VALUES (2, 0, convert_to(repeat('x', 8064), 'UTF8')); }
step blocks		{ SELECT page_no / 130 AS slice, count(DISTINCT (ctid::text::point)[0] - page_no) AS runs
				  FROM federated.regress_writers WHERE vector_id = 1 GROUP BY 1 ORDER BY 1; }
step read		{ SELECT federated.read_slice('regress_writers', 1, 0, 161280) = convert_to(repeat('0', 161280), 'UTF8') AS same,
						 (SELECT count(*) FROM federated.regress_writers) AS rows; }

permutation hold first second release blocks read
# A plain INSERT may take a block that the writer has added for itself.
permutation hold first insert release read
