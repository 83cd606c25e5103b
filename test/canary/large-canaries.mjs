/** Planted bugs of payloads that come in pieces; see `canaries.mjs`. */

export const LARGE_CANARIES = [
  {
    name: 'delete the file of a payload before the log is on disk',
    file: 'native/engine/host/piece-files.js',
    find: 'this.#log.whenDurable(',
    replace: '((task) => task())(',
    suite: 'test/unit/native/engine/host/piece-files.test.ts',
  },
  {
    name: 'ask nobody for a damaged piece',
    file: 'native/engine/cluster/group/piece-repair.js',
    find: 'candidates: [...this.#ports.peers()]',
    replace: 'candidates: []',
    seeds: 60,
    options: ['--workload', 'queue', '--nodes', '3', '--faults', 'rot'],
  },
  {
    name: 'let a snapshot stand for pieces that are not synced',
    file: 'native/engine/host/piece-files.js',
    find: 'const [upload] = dirty;',
    replace: 'const upload = undefined;',
    seeds: 60,
    options: ['--workload', 'queue'],
  },
  {
    name: 'send a snapshot without the pieces behind it',
    file: 'native/engine/cluster/snapshot/pieces.js',
    find: 'bytes: snapshot.bytes + length,',
    replace: 'bytes: snapshot.bytes,',
    seeds: 200,
    options: ['--workload', 'queue'],
  },
  {
    name: 'send a snapshot without repairing its damaged pieces',
    file: 'native/engine/cluster/snapshot/exchange.js',
    find: 'snapshot.takeMissing(sending.sent)',
    replace: 'undefined',
    suite: 'test/simulation/damage.test.ts',
  },
  {
    name: 'keep the pieces of a payload whose message is gone',
    file: 'native/engine/machine/queue/uploads.js',
    find: 'this.#store.delete(id);',
    replace: '',
    suite: 'test/unit/native/engine/machine/queue/large.test.ts',
  },
  {
    name: 'take a payload for whole that lacks pieces',
    file: 'native/engine/machine/queue/uploads.js',
    find: 'return pieces !== undefined && at === bytes;',
    replace: 'return pieces !== undefined;',
    suite: 'test/unit/native/engine/machine/queue/large.test.ts',
  },
]
