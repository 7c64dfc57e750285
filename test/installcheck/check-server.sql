-- Prints why the tests cannot run on this server, or nothing.
SELECT CASE
	WHEN NOT current_setting('is_superuser')::boolean THEN
		format('The tests need a superuser, and "%s" is not one. Set PGUSER to a superuser.', current_user)
	-- This comes first, because pg_available_extensions omits the staged installation that a Debian build tests.
	WHEN current_setting('shared_preload_libraries') ~ '\mfederated\M' THEN
		NULL
	WHEN NOT EXISTS (SELECT FROM pg_available_extensions WHERE name = 'federated') THEN
		'The extension is not installed for this server. Run "sudo make install" first.'
	ELSE
		format(E'The server does not preload the extension. Add this line to %s, and restart the server:\n'
			   'shared_preload_libraries = %L',
			   coalesce((SELECT sourcefile FROM pg_settings WHERE name = 'shared_preload_libraries'),
						current_setting('config_file')),
			   concat_ws(', ', nullif(current_setting('shared_preload_libraries'), ''), 'federated'))
END;
