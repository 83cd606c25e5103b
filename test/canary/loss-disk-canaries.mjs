/** Planted bugs of the space on a node's disk. */

const SPACE = { seeds: 40, options: ['--workload', 'space'] }

export const DISK_CANARIES = [
  {
    name: 'space: accept writes until the disk is full',
    file: 'native/engine/cluster/node/budget/disk-budget.js',
    find: 'const isFull = spareBytes < 0 || isBlocked;',
    replace: 'const isFull = false;',
    ...SPACE,
  },
  {
    name: 'space: hold no reserve for the log and the next start',
    file: 'native/engine/host/reserve.js',
    find: 'if (this.#bytes <= leftBytes)',
    replace: 'if (true)',
    ...SPACE,
  },
  {
    name: 'space: keep deleted data until later writes replace it',
    file: 'native/engine/cluster/snapshot/reclaimer.js',
    find: 'this.#sweep(holdings, use, last !== undefined);',
    replace: '',
    ...SPACE,
  },
  {
    name: 'space: keep deleted keys of eventual and Paxos maps',
    file: 'native/engine/cluster/node/budget/disk-ports.js',
    find: ', ...parts.stores()]',
    replace: ']',
    ...SPACE,
  },
  {
    name: 'space: ignore the full disk of a follower',
    file: 'native/engine/cluster/node/budget/disk-ports.js',
    find: 'readiness.isDiskFull = isFull;',
    replace: '',
    ...SPACE,
  },
]
