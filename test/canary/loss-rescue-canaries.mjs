/** Planted bugs that lose data in backups, restorations and recoveries; see `canaries.mjs`. */

const small = ['--workload', 'backup', '--nodes', '3']
const calm = [...small, '--faults', 'transfer', '--seconds', '3']
const partitions = [...small, '--faults', 'partition', '--seconds', '8']

export const LOSS_RESCUE_CANARIES = [
  {
    name: 'back up only the eventually consistent writes that one node has',
    file: 'native/client/backup/backup.js',
    find: 'await this.#ports.eventualMaps.allChanges(without, options)',
    replace: '[]',
    options: partitions,
    seeds: 30,
  },
  {
    name: 'count the offsets that a restoration leaves out as lag of a reader',
    file: 'native/engine/cluster/duty/subscriptions.js',
    find: 'next + topics.countFrom(topic, partition, next)',
    replace: 'end',
    options: calm,
    seeds: 6,
  },
  {
    name: 'begin the revisions of restored registers anew',
    file: 'native/engine/cluster/paxos/acceptor-changes.js',
    find: 'firstFloor(clock.wallTime())',
    replace: '0',
    options: calm,
    seeds: 6,
  },
  {
    name: 'let a recovery claim the shards that a new node has not copied',
    file: 'native/engine/cluster/rescue/recovery-plan.js',
    find: 'kept: where((group) => whole.has(group)),',
    replace: 'kept: where((group) => shardMap.groups.some((it) => it.group === group && it.replicas.includes(node))),',
    options: calm,
    seeds: 30,
  },
  {
    name: 'let a recovery hide the keys of ranges that the node lacks',
    file: 'native/engine/cluster/rescue/recovery-plan.js',
    find: 'lost = taken.reduce(withoutInterval, missing).reduce(withInterval, lost);',
    replace: '',
    options: calm,
    seeds: 20,
  },
  {
    name: 'repeat the revisions of register writes that a recovery has lost',
    file: 'native/engine/cluster/paxos/kept-registers.js',
    find: 'registers.promise(key, { round, proposer: 0 });',
    replace: '',
    options: partitions,
    seeds: 30,
  },
]
