/** Contains the SQL by which a migration bars the tables. */

import { PLPGSQL } from './sql.ts'

/** The tables whose writes a mark bars. */
export const BARRED_TABLES: readonly string[] = [
  'entries',
  'feeds',
  'messages',
  'queues',
  'schedules',
  'holds',
  'topics',
  'partitions',
  'topic_groups',
]

/**
 * Triggers bar the writes, so they also stop older programs and plain SQL. They exist only while something is marked.
 * Reads have no triggers: their statements call `may_read`.
 */
export const MARKS: string = `
-- The row 'engine' has step 0 until the engine itself is marked.
CREATE TABLE @.marks (
  subject text COLLATE "C" PRIMARY KEY,
  state text NOT NULL DEFAULT 'open',
  step bigint NOT NULL DEFAULT 0,
  other text NOT NULL DEFAULT '',
  note text NOT NULL DEFAULT ''
);
INSERT INTO @.marks VALUES ('engine');

-- Raises an error if the engine or this subject has a state other than 'open' and 'allowed'.
CREATE OR REPLACE FUNCTION @.check_marks(in_subject text, allowed text) RETURNS boolean ${PLPGSQL} STABLE AS $$
DECLARE
  mark record;
BEGIN
  SELECT subject, state, other INTO mark FROM @.marks
  WHERE subject IN ('engine', in_subject) AND state NOT IN ('open', allowed) ORDER BY state <> 'moved' LIMIT 1;
  IF NOT FOUND THEN RETURN true; END IF;
  mark.subject := CASE WHEN mark.subject = 'engine' THEN 'data' ELSE mark.subject END;
  IF mark.state = 'moved' THEN
    RAISE EXCEPTION 'the % has moved to %', mark.subject, mark.other USING ERRCODE = 'TMOVD';
  END IF;
  RAISE EXCEPTION 'the % is moving % %', mark.subject, CASE WHEN mark.state = 'frozen' THEN 'to' ELSE 'here from' END,
    mark.other USING ERRCODE = 'TWAIT';
END $$;

CREATE OR REPLACE FUNCTION @.may_read(subject text DEFAULT 'engine') RETURNS boolean LANGUAGE sql STABLE AS
$$ SELECT @.check_marks(subject, 'frozen') $$;

CREATE OR REPLACE FUNCTION @.bar_write() RETURNS trigger ${PLPGSQL} AS $$
DECLARE
  subject text := 'engine';
  allowed text := CASE WHEN TG_TABLE_NAME = 'topic_groups' THEN 'frozen' ELSE 'open' END;
BEGIN
  IF current_setting('troupe.loading', true) = TG_TABLE_SCHEMA THEN RETURN NULL; END IF;
  -- A transaction of an application may have a snapshot from before the mark. The lock then fails.
  IF current_setting('transaction_isolation') <> 'read committed' THEN
    PERFORM FROM @.marks m WHERE m.subject = 'engine' FOR SHARE;
  END IF;
  IF TG_TABLE_NAME = 'messages' AND TG_OP = 'DELETE' THEN
    PERFORM @.check_marks('engine', 'open');
    subject := 'queue ' || OLD.queue;
    allowed := 'moved';
  ELSIF TG_TABLE_NAME = 'messages' THEN
    subject := 'queue ' || NEW.queue;
  ELSIF TG_TABLE_NAME = 'partitions' THEN
    IF NEW.end_offset > OLD.end_offset THEN subject := (SELECT 'topic ' || name FROM @.topics WHERE id = NEW.topic); END IF;
  END IF;
  PERFORM @.check_marks(subject, allowed);
  RETURN NULL;
END $$;

CREATE OR REPLACE FUNCTION @.needs_bar(name text) RETURNS boolean LANGUAGE sql STABLE AS $$
  SELECT EXISTS (SELECT FROM @.marks WHERE state <> 'open' AND (subject = 'engine'
    OR (name, split_part(subject, ' ', 1)) IN (('messages', 'queue'), ('partitions', 'topic'))))
$$;

CREATE OR REPLACE FUNCTION @.has_bar(target regclass) RETURNS boolean LANGUAGE sql STABLE AS
$$ SELECT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = target AND tgname = 'barred') $$;

-- Lets the triggers of a table follow the marks. Its lock waits for all writes that began before a mark.
-- Autovacuum gives way only to a lock that has waited for longer than deadlock_timeout, by default 1 s.
CREATE OR REPLACE FUNCTION @.follow_marks(name text) RETURNS void ${PLPGSQL} SET lock_timeout = '2s' AS $$
DECLARE
  target regclass := '@.' || name;
  is_needed boolean;
BEGIN
  IF NOT @.needs_bar(name) AND NOT @.has_bar(target) THEN RETURN; END IF;
  EXECUTE format('LOCK TABLE %s IN SHARE ROW EXCLUSIVE MODE', target);
  is_needed := @.needs_bar(name);
  IF is_needed = @.has_bar(target) THEN RETURN; END IF;
  IF NOT is_needed THEN
    EXECUTE format('DROP TRIGGER barred ON %s', target);
    RETURN;
  END IF;
  EXECUTE format('CREATE TRIGGER barred AFTER INSERT OR UPDATE OR DELETE ON %s FOR EACH %s EXECUTE FUNCTION @.bar_write()',
    target, CASE WHEN name IN ('messages', 'partitions') THEN 'ROW' ELSE 'STATEMENT' END);
END $$;

-- Returns false, and changes nothing, if a subject has another mark with this step or a higher one.
CREATE OR REPLACE FUNCTION @.mark(subjects text[], in_state text, in_step bigint, in_other text, in_note text) RETURNS boolean
${PLPGSQL} AS $$
BEGIN
  UPDATE @.marks SET step = step WHERE subject = 'engine';
  IF EXISTS (
    SELECT FROM @.marks WHERE subject = ANY (subjects) AND step >= in_step
      AND (state, step, other, note) <> (in_state, in_step, in_other, in_note)
  ) THEN RETURN false; END IF;
  INSERT INTO @.marks SELECT DISTINCT unnest(subjects), in_state, in_step, in_other, in_note ON CONFLICT (subject)
  DO UPDATE SET state = in_state, step = in_step, other = in_other, note = in_note;
  RETURN true;
END $$;

-- Lets this transaction write to an engine that is filling. A later mark waits for its end.
CREATE OR REPLACE FUNCTION @.admit(in_step bigint) RETURNS void ${PLPGSQL} AS $$
BEGIN
  PERFORM FROM @.marks WHERE subject = 'engine' AND state = 'filling' AND step = in_step FOR SHARE;
  IF NOT FOUND THEN RAISE EXCEPTION 'another run has taken the migration over' USING ERRCODE = 'TSTEP'; END IF;
  PERFORM @.era(), set_config('troupe.loading', split_part('@.marks', '.', 1), true);
END $$;
`
