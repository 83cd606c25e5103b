/** Planted bugs of workflows; see `canaries.mjs`. */

const OPTIONS = ['--workload', 'workflows']

export const WORKFLOWS = [
  {
    name: 'undo the steps of a run in their own order',
    file: 'api/workflow/run/undoing.js',
    find: 'for (const step of steps.toReversed())',
    replace: 'for (const step of steps)',
    seeds: 10,
    options: OPTIONS,
  },
  {
    name: 'recover only the paused runs of a shard that has moved',
    file: 'api/workflow/owner/recovery.js',
    find: "for (const state of ['running', 'paused'])",
    replace: "for (const state of ['paused'])",
    seeds: 10,
    options: OPTIONS,
  },
  {
    name: 'admit one run more than the limit allows',
    file: 'api/workflow/owner/gate.js',
    find: 'state.holders.length >= concurrency',
    replace: 'state.holders.length > concurrency',
    seeds: 20,
    options: OPTIONS,
  },
]
