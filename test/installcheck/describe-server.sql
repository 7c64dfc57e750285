-- Lists what all databases of a server share. The list must be the same before and after the tests.
SELECT 'role ' || r FROM pg_roles r
UNION ALL SELECT 'membership ' || m FROM pg_auth_members m
UNION ALL SELECT 'database ' || datname FROM pg_database
UNION ALL SELECT 'tablespace ' || spcname FROM pg_tablespace
UNION ALL SELECT 'setting ' || s FROM pg_db_role_setting s
UNION ALL SELECT 'setting ' || s FROM pg_file_settings s
UNION ALL SELECT 'privilege ' || p FROM pg_parameter_acl p
UNION ALL SELECT 'configuration of ' || pg_conf_load_time()
ORDER BY 1;
