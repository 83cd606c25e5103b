/** Planted bugs of conversions and migrations; see `canaries.mjs`. */

const CONVERSION = ['--workload', 'conversion']
const MIGRATION = ['--workload', 'migration']

export const TOOLS = [
  {
    name: 'execute the writes of a conversion whose fencing token has ended',
    file: 'native/engine/cluster/node/store/leaderless.js',
    find: '!this.eventual.hasFencingToken(token)',
    replace: 'false',
    seeds: 40,
    options: CONVERSION,
  },
  {
    name: 'take the mark of a conversion that another run has taken over',
    file: 'native/engine/machine/shard/map-marks.js',
    find: 'mark.step < (present?.step ?? 0)',
    replace: 'false',
    seeds: 20,
    options: CONVERSION,
  },
  {
    name: 'keep the copies of a cancelled conversion',
    file: 'api/runtime/conversion/convert.js',
    find: "entry.phase === 'copying' ? 'converted' : 'open'",
    replace: "'open'",
    seeds: 10,
    options: CONVERSION,
  },
  {
    name: 'pause the queues of a migration that another run has taken over',
    file: 'native/engine/machine/migration/load.js',
    find: 'migration.stepOf(readSubject(reader)) === reader.u53()',
    replace: 'migration.stepOf(readSubject(reader)) >= reader.u53()',
    seeds: 40,
    options: MIGRATION,
  },
  {
    name: 'load the items of a migration that another run has taken over',
    file: 'native/engine/machine/migration/load.js',
    find: "reader.u53() === mark?.step && mark.state === 'filling'",
    replace: 'reader.u53() <= mark?.step',
    seeds: 20,
    options: MIGRATION,
  },
  {
    name: 'leave out the keys that change just before a migration freezes its source',
    file: 'api/runtime/migration/engine-move.js',
    find: 'await keys.copy(await changed.take()); await keys.recount();',
    replace: 'await keys.recount();',
    seeds: 20,
    options: MIGRATION,
  },
]
