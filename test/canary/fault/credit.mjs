/** Planted bugs that stop a queue's consumer for good; see `../canaries.mjs`. */

const SUITE = 'test/unit/native/client/queue/consumption.test.ts'

/** @type {import('../../../scripts/canary.mjs').Canary[]} */
export const FAULTS = [
  {
    name: 'lose the credit that a node has promised when its stream moves to another node',
    file: 'native/client/queue/shard-consumer.js',
    find: 'this.#consumption.left(former);',
    replace: ';',
    suite: SUITE,
  },
  {
    name: 'assume that the shards of one guessed leader share their credit',
    file: 'native/client/queue/consumption.js',
    find: 'this.#shareWithin();',
    replace: '',
    suite: SUITE,
  },
]
