/** Contains the SQL that keeps the programs of other users running through an upgrade of the tables. */

const SCHEMA = `(SELECT relnamespace FROM pg_class WHERE oid = '@.about'::regclass)`

const OBJECTS = `(
  SELECT oid, CASE relkind WHEN 'S' THEN 'SEQUENCE' ELSE 'TABLE' END AS kind, oid::regclass::text AS name, relowner AS owner,
    coalesce(relacl, acldefault(CASE relkind WHEN 'S' THEN 's' ELSE 'r' END::"char", relowner)) AS rights,
    relname IN ('entries', 'messages', 'numbers') AS is_model
  FROM pg_class WHERE relnamespace = ${SCHEMA} AND relkind IN ('r', 'p', 'v', 'S')
  UNION ALL SELECT oid, 'ROUTINE', oid::regprocedure::text, proowner, coalesce(proacl, acldefault('f', proowner)),
    proname IN ('send', 'take', 'publish_records', 'clock')
  FROM pg_proc WHERE pronamespace = ${SCHEMA}
)`

/** Notes the objects that exist before the upgrade. */
export const OLD_OBJECTS: string = `
SELECT set_config('troupe.old_objects', array_agg(oid)::text, true) FROM ${OBJECTS} objects;
`

/** Older drivers and backups reach the new objects, so each gets the owner and the rights of old ones of its kind. */
export const KEPT_RIGHTS: string = `
DO $$
DECLARE
  olds oid[] := current_setting('troupe.old_objects');
  keeper regrole := (SELECT relowner FROM pg_class WHERE oid = '@.about'::regclass);
  each record;
BEGIN
  FOR each IN SELECT * FROM ${OBJECTS} added
    WHERE oid <> ALL (olds) AND owner <> keeper AND has_schema_privilege(keeper, ${SCHEMA}, 'CREATE') ORDER BY kind DESC
  LOOP
    EXECUTE format('ALTER %s %s OWNER TO %s', each.kind, each.name, keeper);
  END LOOP;
  FOR each IN WITH objects AS ${OBJECTS}
    SELECT kind, grantee, string_agg(DISTINCT privilege_type, ', ') AS privileges, string_agg(DISTINCT added.name, ', ') AS names
    FROM objects added JOIN objects model USING (kind), aclexplode(model.rights)
    WHERE added.oid <> ALL (olds) AND model.oid = ANY (olds) AND model.is_model GROUP BY kind, grantee
  LOOP
    EXECUTE format('GRANT %s ON %s %s TO %s', each.privileges, each.kind, each.names,
      CASE WHEN each.grantee = 0 THEN 'PUBLIC' ELSE each.grantee::regrole::text END);
  END LOOP;
END $$;
`
