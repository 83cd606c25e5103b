/** Planted bugs that lose messages and records without a sign. Random seeds must find them; see `canaries.mjs`. */

const REMOVAL = { seeds: 12, options: ['--workload', 'removal'] }

export const LOSS_MESSAGES_CANARIES = [
  {
    name: 'unnoticed: take a removed message for one that is done',
    file: 'native/client/queue/queue.js',
    find: 'decodeCommandReply(answer).revision === WAS_REMOVED',
    replace: 'false',
    ...REMOVAL,
  },
  {
    name: 'unnoticed: end the loop over dead letters after 100',
    file: 'api/message/queue-handle.js',
    find: "state = 'waiting', limit = Number.POSITIVE_INFINITY",
    replace: "state = 'waiting', limit = 100",
    ...REMOVAL,
  },
  {
    name: 'unnoticed: let a group pass over records that the retention has deleted',
    file: 'native/client/topic/partition.js',
    find: 'hearsOfSkips: true',
    replace: 'hearsOfSkips: false',
    ...REMOVAL,
  },
  {
    name: 'unnoticed: deduplicate against a deleted dead letter',
    file: 'native/engine/machine/queue/state.js',
    find: 'this.windows.ended(this.messages.deduplication.get(slot), this.messages.idOf(slot), true)',
    replace: 'void 0',
    ...REMOVAL,
  },
  {
    name: 'unnoticed: let a replaced message keep its place in the memory driver',
    file: 'testing/memory/queue-state.js',
    find: 'next.place = this.#parts.nextNumber();',
    replace: '',
    differ: true,
    seeds: 70,
  },
]
