/** Contains the SQL that sends death notices, in the form that `contract/convention/death-notice.ts` reads. */

import { VALUE_LIMIT_BYTES } from '../../../base/limit.ts'
import { LISTENERS, NOTICE_TTL_MS } from '../../../contract/convention/death-notice.ts'
import { withIds } from './plans.ts'

const LISTENER_ROWS = LISTENERS.map((listener) => `('${listener}', ${NOTICE_TTL_MS[listener]})`).join(', ')
/** The most bytes of a notice's error and nested headers together. Its other headers fit into the rest. */
const ROOM_BYTES = 16_000

/** This part belongs to version 3. */
export const DEATH_NOTICES: string = `
ALTER FUNCTION @.bury RENAME TO bury_quietly;

-- Messages expire only when somebody tends their queue, which may have no consumer. So the reader of notices does.
ALTER FUNCTION @.tend RENAME TO tend_alone;
CREATE FUNCTION @.tend(in_queue text, rules @.queues) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  source text;
BEGIN
  IF strpos(in_queue, 'troupe/dead/') > 0 THEN
    source := regexp_replace(in_queue, '^([^~]*~)?troupe/dead/[a-z]+/', '\\1');
    IF pg_try_advisory_xact_lock(hashtext('@.messages'), hashtext(source)) THEN
      PERFORM @.tend_alone(source, @.rules(source));
    END IF;
  END IF;
  PERFORM @.tend_alone(in_queue, rules);
END $$;
`

/** This part belongs to version 4. */
export const NOTICE_SENDING: string = `
-- Turns messages into dead letters, and tells those who listen.
CREATE OR REPLACE FUNCTION @.bury(in_queue text, ids bigint[], reason text) RETURNS void LANGUAGE plpgsql AS $$
#variable_conflict use_column
DECLARE
  notices record;
  letters record;
BEGIN
  ids := @.lock_messages(in_queue, ids);
  IF cardinality(ids) = 0 THEN RETURN; END IF;
  PERFORM @.bury_quietly(in_queue, ids, reason);
  FOR notices IN SELECT q.name, g.ttl FROM (VALUES ${LISTENER_ROWS}) g(listener, ttl)
    JOIN @.queues q ON q.name = regexp_replace(in_queue, '^([^~]*~)?', '\\1troupe/dead/' || listener || '/')
  LOOP
    SELECT array_agg(coalesce(long_key, key)) AS keys,
      array_agg(CASE WHEN octet_length(payload) > ${VALUE_LIMIT_BYTES} THEN '' ELSE payload END) AS payloads,
      array_agg(json_build_object(
        'facts', json_build_object(
          'number', id, 'death', death, 'attempts', attempts, 'sentAt', sent_at, 'diedAt', died_at)::text,
        'error', encode(coalesce(last_error, ''), 'hex'),
        'headers', CASE WHEN octet_length(headers::text) + 2 * coalesce(octet_length(last_error), 0) > ${ROOM_BYTES}
          THEN '{}' ELSE headers::text END
      )::text) AS headers, array_agg(0::bigint) AS zeros, array_agg(notices.ttl::bigint) AS ttls
    INTO letters FROM (SELECT * FROM @.messages WHERE ${withIds('ids')} ORDER BY id) m;
    PERFORM FROM @.send(notices.name, letters.keys, letters.payloads, letters.headers, letters.zeros, letters.zeros,
      NULL, letters.ttls, NULL, NULL, NULL, NULL, NULL);
  END LOOP;
END $$;
`
