/** Planted bugs that lose or repeat the data of maps; see `canaries.mjs`. */

/** @param {string} faults */
const simulated = (faults) => ({
  seeds: 8,
  options: ['--workload', 'maps', '--nodes', '3', '--faults', faults, '--seconds', '20'],
})
/** Every ninth program of `npm run differ` uses maps of every kind. */
const differing = { differ: true, seeds: 36, options: ['--from', '9'] }

export const LOSS_MAPS_CANARIES = [
  {
    name: 'maps: let a write without a leader overtake an earlier one of its key',
    file: 'native/client/route/waves.js',
    find: 'if (wave === undefined) {',
    replace: 'if (true) {',
    suite: 'test/simulation/map-order.test.ts',
  },
  {
    name: 'maps: list no registers at a node that has not heard of the acceptors',
    file: 'native/engine/cluster/paxos/register-lists.js',
    find: 'this.#ports.unusedAt() >= since',
    replace: 'true',
    ...simulated('replacement'),
  },
  {
    name: 'maps: let a new node answer before it has the eventually consistent maps',
    file: 'native/engine/cluster/node/leaderless.js',
    find: 'this.#eventual.isLacking',
    replace: 'false',
    ...simulated('replacement'),
  },
  {
    name: 'maps: clear a range-sharded map again while it has keys',
    file: 'native/client/map/ranged.js',
    find: 'for (const part of parts) {',
    replace:
      'for (const part of parts) { for (let round = 0; round < 9 && (await this.page(map, part, { ...options, reverse: false, limit: 1 }))?.entries.length > 0; round++) await clear(part.shard);',
    ...simulated('pause'),
  },
  {
    name: 'maps: leave revision 0 in a cursor for the keys that are not watched',
    file: 'native/client/stream/range-spread.js',
    find: 'this.#marks[first + at] = markOf(mark.key, revision);',
    replace: 'this.#marks[first + at] = markOf(mark.key, 0);',
    ...differing,
  },
  {
    name: 'maps: let a deletion overtake a write that waits for its schema',
    file: 'api/data/write-lines.js',
    find: 'this.#last.size === 0 ||',
    replace: 'true ||',
    ...differing,
  },
  {
    name: 'maps: let a deletion with a context remove a newer value',
    file: 'native/engine/protocol/eventual/draft.js',
    find: 'step.value === undefined && this.#hasContext',
    replace: 'false',
    ...differing,
  },
  {
    name: 'maps: let a value return that had lost against a deletion',
    file: 'native/engine/protocol/eventual/draft.js',
    find: 'draft.dropUncovered();',
    replace: '',
    ...differing,
  },
  {
    name: 'maps: read a plain value as a counter',
    file: 'api/data/crdt.js',
    find: 'own.length === 0 && present.length > 0',
    replace: 'false',
    ...differing,
  },
]
