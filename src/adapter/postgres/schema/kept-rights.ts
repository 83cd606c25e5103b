/** Contains the SQL that keeps the programs of other users running through the upgrade to version 4 of the tables. */

/** Older drivers and backups reach these new objects, so each gets the rights of the one that it adds to or replaces. */
export const KEPT_RIGHTS: string = `
DO $$
DECLARE
  each record;
BEGIN
  FOR each IN SELECT * FROM (
    SELECT 'TABLE @.guards, @.tickets' AS target, coalesce(relacl, acldefault('r', relowner)) AS rights
    FROM pg_class WHERE oid = '@.entries'::regclass
    UNION ALL SELECT target, coalesce(proacl, acldefault('f', proowner)) FROM pg_proc JOIN (VALUES
      ('FUNCTION @.short, @.stored_key, @.stored_long_key', '@.find_keys'), ('FUNCTION @.fits_index', '@.write'),
      ('FUNCTION @.rate_state', '@.apply')
    ) pairs (target, model) ON oid = model::regproc
  ) objects, aclexplode(rights) LOOP
    EXECUTE format('GRANT %s ON %s TO %s', each.privilege_type, each.target,
      CASE WHEN each.grantee = 0 THEN 'PUBLIC' ELSE each.grantee::regrole::text END);
  END LOOP;
END $$;
`
