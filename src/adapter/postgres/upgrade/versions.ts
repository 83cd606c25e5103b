/** Says how each version of the tables differs from the one before. `schema/` describes the latest. */

export interface Version {
  /** The names of the new tables, sequences and triggers. An upgrade creates them as `schema/` has them today. */
  readonly adds: string
  /** The changes of each earlier table. An upgrade locks these tables first, and skips those that it creates. */
  readonly changes: Readonly<Record<string, string>>
  /** The functions that are gone. */
  readonly drops?: string
}

/**
 * The versions from 2 on. Released programs go on during an upgrade, and a function that waits for its locks continues
 * with its old body. So the columns `tokens` and `filled_at` of `queues`, and `tokens` of `rates`, stay there unused.
 */
export const LATER_VERSIONS: readonly Version[] = [
  {
    adds: 'caches uses outcomes',
    changes: {
      entries: `ALTER TABLE @.entries ADD expires_at bigint;
        CREATE INDEX entries_end ON @.entries (expires_at) WHERE expires_at IS NOT NULL;`,
      changes: 'ALTER TABLE @.changes ADD is_expired boolean NOT NULL DEFAULT false;',
    },
  },
  {
    adds: 'members parcels topics partitions records staged_records topic_groups confirmations marks',
    changes: { rates: 'ALTER TABLE @.rates ADD times bigint[], ADD counts bigint[];' },
  },
  {
    adds: `troubles guards tickets rooms undecided sent_to removals programs beats sightings
      shorten_key append_staged after_sending end_all_programs`,
    changes: {
      about: 'ALTER TABLE @.about REPLICA IDENTITY FULL;',
      // The setting lets the changes below pass the marks of a migration.
      marks: "SELECT set_config('troupe.loading', split_part('@.marks', '.', 1), true);",
      staged_records: 'DROP TRIGGER append_staged ON @.staged_records;',
      uses: 'CREATE INDEX uses_size ON @.uses (map, bytes) WHERE bytes > 0;',
      holds: `ALTER TABLE @.holds SET (fillfactor = 10);
        DROP INDEX @.holds_name;
        CREATE INDEX holds_name ON @.holds USING hash (name);
        CREATE INDEX holds_leases ON @.holds (holder) WHERE name IS NULL;`,
      topic_groups: `ALTER TABLE @.topic_groups DROP CONSTRAINT topic_groups_pkey,
          ADD number bigint PRIMARY KEY DEFAULT nextval('@.numbers');
        CREATE UNIQUE INDEX topic_groups_unique ON @.topic_groups (topic, sha256(name));
        CREATE INDEX topic_groups_name ON @.topic_groups USING hash (name);`,
      entries: 'ALTER TABLE @.entries ADD long_key bytea;',
      queues: 'ALTER TABLE @.queues ADD is_single boolean; DROP TABLE @.rooms;',
      messages: `ALTER TABLE @.messages ADD long_key bytea, ADD long_deduplication bytea, ADD place bigint;
        DROP INDEX @.messages_behind;
        UPDATE @.messages SET key = @.short(key), long_key = @.long(key), deduplication = @.short(deduplication),
          long_deduplication = @.long(deduplication) WHERE coalesce(@.long(key), @.long(deduplication)) IS NOT NULL;
        CREATE INDEX messages_behind ON @.messages (queue, key, coalesce(place, id)) WHERE state = 'behind';
        CREATE INDEX messages_urgent ON @.messages (queue, key, priority DESC, coalesce(place, id))
          WHERE state = 'behind' AND priority > 0;`,
      visits: `ALTER TABLE @.visits ADD number bigint, REPLICA IDENTITY FULL;
        ALTER TABLE @.visits ALTER number SET DEFAULT nextval('@.numbers');
        DROP INDEX @.visits_at;
        UPDATE @.visits SET key = @.short(key) WHERE @.long(key) IS NOT NULL;
        CREATE INDEX visits_at ON @.visits (queue, at, id);`,
      known: `ALTER TABLE @.known ADD long_id bytea;
        DROP INDEX @.known_look;
        UPDATE @.known SET id = @.short(id), long_id = id WHERE @.long(id) IS NOT NULL;
        CREATE INDEX known_look ON @.known (queue, look_at) WHERE look_at >= 0;`,
      flows: `ALTER TABLE @.flows ADD long_name bytea;
        UPDATE @.flows SET name = @.short(name), long_name = name WHERE @.long(name) IS NOT NULL;
        CREATE INDEX flows_message ON @.flows (queue, message);`,
      children: `ALTER TABLE @.children ADD ending text NOT NULL DEFAULT 'done', ADD dead_queue text, ADD dead_id bigint,
        ADD death text, ADD last_error bytea;`,
      parents: "ALTER TABLE @.parents ADD if_dead text NOT NULL DEFAULT 'wait', REPLICA IDENTITY FULL;",
    },
  },
  {
    adds: 'eras era_marks totals tallies tally_sent',
    changes: {
      messages: `CREATE INDEX messages_due ON @.messages (queue, state, due_at)
        WHERE state NOT IN ('held', 'next', 'dead') AND sent_at >= 0;
        CREATE INDEX messages_delayed ON @.messages (queue, key) WHERE key IS NOT NULL AND state = 'delayed';`,
      queues: 'ALTER TABLE @.queues ADD key_most bigint, ADD held_until bigint;',
      sent_to: 'ALTER TABLE @.sent_to ADD key bytea;',
      rates: 'ALTER TABLE @.rates ALTER tokens DROP NOT NULL, ADD held_until bigint;',
      partitions: 'ALTER TABLE @.partitions ADD gaps int8range[];',
    },
    drops: `@.demote(text, bytea[]), @.promote(text, @.queues, bytea[], bigint[], int[]), @.tend_open(text, @.queues),
      @.fail_by_rules(text, bigint, bytea, bigint, boolean),
      @.meet_by_mode(text, bytea, bytea, json, smallint, bigint, bigint, bytea, text, bigint)`,
  },
  // The functions delete nothing because of a rule that was omitted. Drivers before 0.4.0 lose theirs.
  {
    adds: 'key_locks feeds fed',
    changes: {
      holds: 'CREATE INDEX holds_line ON @.holds (@.short(name), ((token IS NULL)::int), place);',
      rates: 'ALTER TABLE @.rates ADD long_key bytea;',
      results: 'ALTER TABLE @.results ADD key_hash bytea;',
    },
    drops: '@.read, @.commit, @.send_flow, @.renew_for, @.load_flow, @.load_parents',
  },
]
