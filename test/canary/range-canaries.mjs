/** Planted bugs in the splits and merges of range shards. */

const RANGE = ['--workload', 'range', '--nodes', '3', '--faults', '']

const INTERVALS = 'test/unit/machine/shard/intervals.test.ts'
const RANGES = 'test/unit/sharding/ranges.test.ts'
const BALANCE = 'test/unit/sharding/balance.test.ts'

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
    replace: `const { map, key } = handover.from;
      this.#change(withoutInterval(left, { from: { map, key: key.slice(0, 2) }, until: handover.from }));`,
    seeds: 10,
    options: RANGE,
  },
  {
    name: 'forget the sessions of a range that moves to another shard',
    file: 'machine/shard/dated-sessions.js',
    find: 'for (const session of live) {',
    replace: 'for (const session of []) {',
    suite: INTERVALS,
  },
  {
    name: 'keep a session that seems to be newer than its shard',
    file: 'machine/shard/dated-sessions.js',
    find: 'session.touched = Math.min(session.touched, now);',
    replace: '',
    suite: INTERVALS,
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
  {
    name: 'take the keys of an old move again',
    file: 'machine/shard/intervals.js',
    find: 'if (handover <= this.taken)\n            outcome.status = STATUS.duplicate;\n        else if (!isLater)',
    replace: 'if (!isLater)',
    suite: INTERVALS,
  },
  {
    name: 'take keys back before their old copy is deleted',
    file: 'machine/shard/intervals.js',
    find: 'const isBusy = this.sealed !== undefined || ',
    replace: 'const isBusy = ',
    suite: INTERVALS,
  },
  {
    name: 'accept a copy of a range with a damaged byte',
    file: 'machine/shard/intervals.js',
    find: 'hashBytes(reader.bytes.subarray(reader.at, end)) !== hash',
    replace: 'false',
    suite: INTERVALS,
  },
  {
    name: 'accept a copy of a range that lacks keys',
    file: 'machine/shard/intervals.js',
    find: 'own.keys !== keys || own.digest !== digest',
    replace: 'false',
    suite: INTERVALS,
  },
  {
    name: 'resume a watch that has missed changes of a merged shard',
    file: 'machine/shard/intervals.js',
    find: 'revision >= arrival.sealed && ',
    replace: '',
    suite: INTERVALS,
  },
  {
    name: 'keep a session that the other shard of a merge has forgotten',
    file: 'machine/shard/dated-sessions.js',
    find: 'const lost = isFirst ?',
    replace: 'const lost = false ?',
    suite: INTERVALS,
  },
  {
    name: 'revive a forgotten session in a merge',
    file: 'machine/shard/dated-sessions.js',
    find: 'else if (session.acknowledged > this.forgotten)',
    replace: 'else if (true)',
    suite: INTERVALS,
  },
  {
    name: 'complete a merge at the late report of an earlier move',
    file: 'sharding/range-plan.js',
    find: '(one) => one.number === number',
    replace: '() => true',
    suite: RANGES,
  },
  {
    name: 'split a shard that takes part in a merge',
    file: 'sharding/range-plan.js',
    find: ' || move.shard === shard',
    replace: '',
    suite: RANGES,
  },
  {
    name: 'split a shard whose keys only grow',
    file: 'sharding/balance.js',
    find: 'before[Math.floor(place * before.length)]',
    replace: 'after[Math.floor(place * after.length)]',
    suite: BALANCE,
  },
  {
    name: 'merge the shards that an operator has split',
    file: 'cluster/member/balancer.js',
    find: 'right.isAutomatic !== true || ',
    replace: '',
    suite: 'test/simulation/balance.test.ts',
  },
  {
    name: 'let a node lead the meta group although a member has no link to it',
    file: 'cluster/member/bridge.js',
    find: 'mayLead && ',
    replace: 'false && ',
    suite: 'test/simulation/stalled-moves.test.ts',
  },
  {
    name: 'change the leader of the meta group for a member that has missed nothing',
    file: 'cluster/member/bridge.js',
    find: ' && digest !== digestOf(groups)',
    replace: '',
    suite: 'test/simulation/stalled-moves.test.ts',
  },
  {
    name: 'keep a copy of a range that does not fit into the memory',
    file: 'cluster/duty/division.js',
    find: 'status === REPLY.refused && lacksMemory(bytes)',
    replace: 'false',
    suite: 'test/unit/cluster/full-moves.test.ts',
  },
]
