/** Planted bugs of backups; see `canaries.mjs`. */

const suite = 'test/simulation/backup.test.ts'

export const BACKUP_CANARIES = [
  {
    name: 'move the end of a restored message beyond what a snapshot can store',
    file: 'native/engine/machine/queue/snapshot.js',
    find: 'Math.min(end + age, Number.MAX_SAFE_INTEGER)',
    replace: 'end + age',
    suite: 'test/unit/native/engine/machine/shard/restore.test.ts',
  },
  {
    name: 'copy the shards for a backup while their logs go on',
    file: 'native/engine/cluster/group/standstill.js',
    find: 'if (this.#shards.size === 0 && this.#entries.length === 0)',
    replace: 'if (true)',
    suite,
  },
  {
    name: 'believe that all shards have stood still for a backup',
    file: 'native/engine/cluster/group/copies.js',
    find: 'return hasStoodStill ? DONE : GONE;',
    replace: 'return DONE;',
    suite: 'test/unit/native/engine/cluster/group/copies.test.ts',
  },
  {
    name: 'restore a backup with the revisions that it had',
    file: 'native/engine/machine/shard/restore.js',
    find: 'keyValue.raise(time + MARGIN_MICROS);',
    replace: '',
    suite,
  },
  {
    name: 'give out the offsets of a topic again after a backup was restored',
    file: 'native/engine/machine/topic/topic.js',
    find: 'partition.skip(gap, level);',
    replace: '{}',
    suite,
  },
  {
    name: 'answer queries while a backup is being restored',
    file: 'native/engine/cluster/group/answers.js',
    find: 'if (machine.isClosed) {',
    replace: 'if (false) {',
    suite,
  },
  {
    name: 'forget over a restart how much of a backup was restored',
    file: 'native/engine/machine/shard/shard.js',
    find: 'this.#restore.state = restore;',
    replace: '',
    suite,
  },
  {
    name: 'fire schedules of a restored backup for the past',
    file: 'native/engine/machine/schedule/schedule.js',
    find: 'time, OF_THE_PAST);',
    replace: 'time, PATIENCE_MICROS);',
    suite,
  },
  {
    name: 'let the ttl of messages run on in a backup',
    file: 'native/engine/machine/shard/restore.js',
    find: 'age: Math.max(0, time - savedAt)',
    replace: 'age: 0',
    suite,
  },
]
