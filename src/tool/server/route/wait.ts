/** The parameters of the routes that wait, or that lend something to a client. */

import type { Millis } from '../../../base/time.ts'
import { type Field, withDefault } from '../../operation/field.ts'
import { duration } from '../../operation/time-field.ts'

/** How long a request may wait. Its answer must come before a proxy gives up, which usual ones do after 30 s. */
const LONGEST_WAIT_MS: Millis = 25_000

export function waitField(help: string, least: Millis = 0, usual: Millis = 20_000): Field<Millis> {
  return withDefault(duration(help, least, LONGEST_WAIT_MS), usual)
}

export function leaseField(help: string): Field<Millis> {
  return withDefault(duration(help, 1_000, 3_600_000), 30_000)
}
