/** Planted bugs of receipts, stale reads and drills; see `canaries.mjs`. */

const PARTITIONS = 'test/simulation/partition.test.ts'
const SPLITS = 'test/unit/platform/network/split-network.test.ts'

export const PARTITION_CANARIES = [
  {
    name: 'answer stale reads although a majority can be reached',
    file: 'native/engine/cluster/node/serve/reach.js',
    find: 'hasQuorum(view, core.configuration) ? undefined',
    replace: 'false ? undefined',
    suite: PARTITIONS,
  },
  {
    name: 'call a stale read linearizable',
    file: 'native/client/map/local.js',
    find: "guarantee: 'local'",
    replace: "guarantee: 'linearizable'",
    suite: PARTITIONS,
  },
  {
    name: 'forget when a lost leader was last heard',
    file: 'native/engine/protocol/raft/freshness.js',
    find: 'this.#notedAt = this.currentAt(replica, replica.commit, now);',
    replace: '',
    suite: PARTITIONS,
  },
  {
    name: 'say that a minority accepts writes to Paxos maps',
    file: 'native/engine/cluster/node/serve/reach.js',
    find: 'hasQuorum(view, registers)',
    replace: 'true',
    suite: PARTITIONS,
  },
  {
    name: 'let frames pass while the network is cut',
    file: 'platform/network/split-network.js',
    find: 'if (!this.#apart.has(from))',
    replace: '',
    suite: SPLITS,
  },
  {
    name: 'never end a cut of the network',
    file: 'platform/network/split-network.js',
    find: 'clock.now() + duration',
    replace: 'Number.POSITIVE_INFINITY',
    suite: SPLITS,
  },
  {
    name: 'accept new connections while the network is cut',
    file: 'platform/network/split-network.js',
    find: 'if (this.#apart.has(node))',
    replace: 'if (false)',
    suite: SPLITS,
  },
  {
    name: 'take a follower for fresh as soon as it has a snapshot',
    file: 'native/engine/protocol/raft/follower.js',
    find: 'if (position.index > replica.commit)\n        replica.leaderCommit = Infinity;',
    replace: '',
    suite: 'test/unit/native/engine/protocol/raft/raft.test.ts',
  },
]
