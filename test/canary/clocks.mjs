/** Planted bugs of expiry, and of the cluster's time under wrong clocks; see `canaries.mjs`. */

const TIME = 'native/engine/cluster/leader/leader-time.js'
const TABLES = 'native/engine/machine/shard/tables.js'
const EXPIRY = ['--workload', 'expiry']
/** One clock is wrong after each full stop. In each fourth seed, all were wrong at the founding instead. */
const WRONG_STARTS = ['--workload', 'clocks', '--nodes', '3', '--faults', 'power']
/** The only clock was wrong at the founding. */
const WRONG_FOUNDING = ['--workload', 'clocks', '--nodes', '1', '--faults', 'power']

export const CLOCKS = [
  {
    name: 'expiry: expire a key after half of its ttl',
    file: 'native/format/command/key.js',
    find: 'Math.min(time + Math.floor(lifetime / 2), Number.MAX_SAFE_INTEGER)',
    replace: 'Math.min(time + Math.floor(lifetime / 4), Number.MAX_SAFE_INTEGER)',
    seeds: 10,
    options: EXPIRY,
  },
  {
    name: 'expiry: remove keys a second before their expiry',
    file: 'native/engine/machine/key-value/key-value.js',
    find: 'map.table?.expires === true && firstExpiryOf(map) <= time;',
    replace: 'map.table?.expires === true && firstExpiryOf(map) <= time + 1_000_000;',
    seeds: 20,
    options: EXPIRY,
  },
  {
    name: 'clocks: let the first leader trust its own clock',
    file: TIME,
    find: 'majority.earliestAfter(machine.time / 1000 - lead, now, this.#ports.voters());',
    replace: 'this.#clock.wallTime();',
    seeds: 30,
    options: WRONG_STARTS,
  },
  {
    name: 'clocks: let a leader follow its own clock',
    file: TIME,
    find: 'const difference = Math.min(Math.max(date, majority.earliest(now)), latest) - date;',
    replace: 'const difference = this.#clock.wallTime() - date;',
    seeds: 30,
    options: WRONG_STARTS,
  },
  {
    name: 'clocks: count a full stop while the time is in doubt',
    file: TIME,
    find: 'if (machine.calendar.doubt !== DOUBT.none) return carried;',
    replace: '',
    seeds: 100,
    options: WRONG_STARTS,
  },
  {
    name: 'clocks: keep the expiries of keys when the time jumps',
    file: TABLES,
    find: 'this.keyValue.postpone(jump);',
    replace: '',
    seeds: 60,
    options: WRONG_STARTS,
  },
  {
    name: 'clocks: keep the delays of messages when the time jumps',
    file: TABLES,
    find: 'this.queues.correct(correction);',
    replace: '',
    seeds: 60,
    options: WRONG_STARTS,
  },
  {
    name: 'clocks: never set the calendar back',
    file: TIME,
    find: 'if (Math.abs(difference) > TOLERANCE_MS && isTrusted)',
    replace: 'if (difference > TOLERANCE_MS && isTrusted)',
    seeds: 10,
    options: WRONG_FOUNDING,
  },
  {
    name: 'clocks: count no full stop while the time is ahead of the calendar',
    file: TIME,
    find: 'Math.max(carried, date > carried - lead / 2 ? date : date + lead);',
    replace: 'Math.max(carried, date);',
    seeds: 20,
    options: WRONG_FOUNDING,
  },
  {
    name: 'clocks: leave schedules ahead when the calendar goes back',
    file: TABLES,
    find: 'this.schedules.correct(correction);',
    replace: '',
    seeds: 10,
    options: WRONG_FOUNDING,
  },
]
