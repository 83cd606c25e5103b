/** Planted bugs of watches; see `canaries.mjs`. */

const options = ['--workload', 'watch']

export const WATCH_CANARIES = [
  {
    name: 'go on behind changes that are forgotten, and say nothing',
    file: 'native/engine/machine/key-value/changes.js',
    find: 'revision < this.#forgotten.revisionIn(map)',
    replace: 'revision < 0',
    seeds: 100,
    options,
  },
  {
    name: 'go on with a watch at another node from now on',
    file: 'native/client/stream/shard-watch.js',
    find: 'this.#through === undefined ? NOW',
    replace: 'this.#stream !== undefined ? NOW',
    seeds: 20,
    options,
  },
  {
    name: 'say of a watch that it stands before all of its shards say so',
    file: 'native/client/stream/watch.js',
    find: 'this.#options.signal?.reason);',
    replace: 'this.#options.signal?.reason);\n    #said = queueMicrotask(() => this.#options.onStanding?.());',
    suite: 'test/simulation/watch-start.test.ts',
  },
]
