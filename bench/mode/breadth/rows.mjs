/** The list of all rows. */

import { COMMAND_LINE } from './row/command-line.mjs'
import { COORDINATION } from './row/coordination.mjs'
import { EVENTS } from './row/events.mjs'
import { FRAMEWORKS } from './row/frameworks.mjs'
import { HTTP } from './row/http.mjs'
import { MAPS } from './row/maps.mjs'
import { MESSAGES } from './row/messages.mjs'
import { PROGRAMS } from './row/programs.mjs'
import { STORES } from './row/stores.mjs'

export const ROWS = [MAPS, COORDINATION, MESSAGES, PROGRAMS, HTTP, COMMAND_LINE, EVENTS, FRAMEWORKS, STORES].flat()

/** Each name of a row, and each of its beginnings that ends before a dot. */
export const SELECTORS = [...new Set(ROWS.flatMap(({ name }) => selectorsOf(name)))]

/** @param {readonly string[]} selectors */
export function selectRows(selectors) {
  return ROWS.filter(({ name }) => selectorsOf(name).some((selector) => selectors.includes(selector)))
}

/** @param {string} name */
function selectorsOf(name) {
  return name.split('.').map((_, at, parts) => parts.slice(0, at + 1).join('.'))
}
