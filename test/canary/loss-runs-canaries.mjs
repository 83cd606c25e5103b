/** Planted bugs in the runs of entities, which random seeds of the `bank` workload must find. */

const BANK = { seeds: 20, options: ['--workload', 'bank'] }

export const LOSS_RUNS_CANARIES = [
  {
    name: 'give the call of another entity a new identity in each run',
    file: 'api/entity/call/call.js',
    find: 'caller?.stepping().begin(this)',
    replace: 'undefined',
    ...BANK,
  },
  {
    name: 'give the call of another entity a new identity when its caller moves',
    file: 'api/entity/run/run.js',
    find: 'const { program, number } = this.request.identify();',
    replace: 'const { program } = this.request.identify(), number = randomId(this.#parts.random);',
    seeds: 60,
    options: ['--workload', 'bank'],
  },
  {
    name: 'drop the state that a handler assigns after it has destroyed its entity',
    file: 'api/entity/run/run-state.js',
    find: 'if (this.#isGone)\n            return { state: NOTHING',
    replace: 'if (this.isDestroyed)\n            return { state: NOTHING',
    ...BANK,
  },
  {
    name: "freeze the application's objects in the state of an entity",
    file: 'api/entity/state/frozen.js',
    find: 'sealed = shallowCopy(value);',
    replace: '',
    ...BANK,
  },
  {
    name: 'let a timer become a dead letter while its entity cannot be loaded',
    file: 'api/entity/call/timer-worker.js',
    find: 'run.failure = error;',
    replace:
      "if (this.#isUnloadable(error, firing.id) && run.attempt >= this.#definition.timerAttempts) await run.delivered.reject('attempts', NO_ERROR, {}); if (this.#isUnloadable(error, firing.id)) throw error;",
    ...BANK,
  },
]
