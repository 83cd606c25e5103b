/** Planted bugs in the splits of range shards. */

const RANGE = ['--workload', 'range', '--nodes', '3', '--faults', '']

export const RANGE_CANARIES = [
  {
    name: 'hand a range over without its last changes',
    file: 'cluster/duty/division.js',
    find: 'if (attempt.changed.size === 0) {',
    replace: 'if (sealed !== undefined) {',
    seeds: 10,
    options: RANGE,
  },
  {
    name: 'leave a gap between two ranges',
    file: 'machine/shard/intervals.js',
    find: 'this.#change(left);',
    replace: `const { map, key } = interval.from;
      this.#change(withoutInterval(left, { from: { map, key: key.slice(0, 2) }, until: interval.from }));`,
    seeds: 10,
    options: RANGE,
  },
  {
    name: 'forget the sessions of a range that moves to another shard',
    file: 'machine/shard/dated-sessions.js',
    find: 'for (const session of live) {',
    replace: 'for (const session of []) {',
    suite: 'test/unit/machine/shard/intervals.test.ts',
  },
  {
    name: 'keep a session that seems to be newer than its shard',
    file: 'machine/shard/dated-sessions.js',
    find: 'session.touched = Math.min(session.touched, now);',
    replace: '',
    suite: 'test/unit/machine/shard/intervals.test.ts',
  },
  {
    name: 'ask no shard for the outcome of a write whose key moves',
    file: 'driver/native/route/router.js',
    find: "operation.delay = 'its keys are moving to another shard';",
    replace: "operation.shard = -1; operation.delay = 'its keys are moving to another shard';",
    suite: 'test/unit/driver/native/route/router.test.ts',
  },
  {
    name: 'wait for ever for a peer that has ignored a snapshot',
    file: 'cluster/node/node.js',
    find: 'this.#exchange.review(this.#ports.clock.now());',
    replace: '',
    suite: 'test/simulation/restored.test.ts',
  },
  {
    name: 'do not look at the shard map of a snapshot',
    file: 'cluster/group/group.js',
    find: 'restored: () => this.#advanced(),',
    replace: 'restored: () => this.#answerReads(),',
    suite: 'test/simulation/restored.test.ts',
  },
  {
    name: 'write keys into a snapshot that were copied after it began',
    file: 'machine/key-value/memtable.js',
    find: 'this.#frozen.at(-1)?.omit(record);',
    replace: 'void 0;',
    suite: 'test/unit/machine/key-value/memtable.test.ts',
  },
]
