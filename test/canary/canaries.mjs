/** Canaries are bugs that measure the simulation. Each breaks a promise of Troupe, and random seeds must find it. */

import { ACTORS } from './actors.mjs'
import { CLOCKS } from './clocks.mjs'
import { COMMIT } from './commit.mjs'
import { CONSENSUS } from './consensus.mjs'
import { LOCKS } from './locks.mjs'
import { MAPS } from './maps.mjs'
import { MESSAGES } from './messages.mjs'
import { STORAGE } from './storage.mjs'
import { TOOLS } from './tools.mjs'
import { WORKFLOWS } from './workflows.mjs'

/**
 * @typedef {object} Canary
 * @property {string} name
 * @property {string} file the module in `dist/` that is searched first
 * @property {string} find compiled code with at least three names, so that it stays recognisable after a renaming
 * @property {string} replace
 * @property {number} seeds within how many seeds the bug must be found
 * @property {readonly string[]} [options] narrow the simulation to a workload, or to the faults that show the bug
 * @property {boolean} [differ] whether the comparison with the memory driver must find the bug, instead of the simulation
 */

/** @type {readonly Canary[]} */
export const CANARIES = [
  ...CONSENSUS,
  ...STORAGE,
  ...MESSAGES,
  ...LOCKS,
  ...MAPS,
  ...COMMIT,
  ...ACTORS,
  ...WORKFLOWS,
  ...TOOLS,
  ...CLOCKS,
]
