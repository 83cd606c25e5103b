/** Planted bugs by which a pause or a deploy costs a live program its entities, or stops their callers. */

const DEPLOY = { seeds: 40, options: ['--workload', 'deploy'] }

export const LOSS_OWNER_CANARIES = [
  {
    name: 'owner: renew the locks of entities only in the event loop',
    file: 'native/client/lease/lease.js',
    find: 'lease.delegate(pauseLimit);',
    replace: ';',
    ...DEPLOY,
  },
  {
    name: 'owner: drop a program from its peers while its event loop is blocked',
    file: 'native/engine/cluster/program/local-program.js',
    find: 'this.silentChecks = 0;',
    replace: '',
    ...DEPLOY,
    seeds: 100,
  },
  {
    name: 'owner: hand a shard over while a slow handler runs',
    file: 'api/entity/owner/territory.js',
    find: 'if (this.isIdle) {',
    replace: 'if (true) {',
    ...DEPLOY,
  },
  {
    name: 'owner: close a shard until its slow handlers have ended',
    file: 'api/entity/owner/territory.js',
    find: ' && clock.now() < begun + QUIET_MS',
    replace: '',
    ...DEPLOY,
  },
  {
    name: 'owner: give a shard only to a program that has all old handlers',
    file: 'api/entity/owner/ownership.js',
    find: '.filter(isFit)',
    replace: '.filter((rival) => isFit(rival) && this.#hasAllHandlers(rival))',
    ...DEPLOY,
  },
]
