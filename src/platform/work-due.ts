/** `workDue()`: a whole program in one call, for platforms on which no process stays. */

import type { WorkDueResult } from '../api/runtime/due-work.ts'
import { dueWorkOf } from '../api/runtime/open-troupe.ts'
import type { DriverOptions, DriversOptions, OpenOptions } from '../api/runtime/options.ts'
import type { Troupe } from '../api/runtime/troupe.ts'
import type { TroupeWith } from '../api/runtime/troupe-with.ts'
import { checkFunction, refuseUnknownOptions } from '../base/argument.ts'
import { checkedDuration, type Duration } from '../base/duration.ts'
import { DEFAULT_DRAIN_MS } from '../base/time.ts'
import { forCaller } from '../call/caller-stack.ts'
import type { FacetDriver } from '../contract/contract.ts'
import type { CombinedDriver, Drivers } from '../contract/middleware/drivers.ts'
import { type AnyOptions, openBriefly } from './open.ts'
import { loadOpenTelemetry } from './otel/otel.ts'
import { detach } from './system/async-context.ts'

/** Options of `workDue`. */
export interface WorkDueOptions {
  /**
   * How long the call may take, with the opening and the closing. Keep it below the limit of your platform. Default
   * `'25s'`.
   */
  readonly timeout?: Duration
}

const OPTIONS: ReadonlySet<string> = new Set(['timeout'])

/**
 * Opens a Troupe, handles the jobs, timers, schedules and runs that are due, and closes it. The call ends as soon as
 * nothing more is due, and leaves no lease or connection behind. Calls may overlap, also with programs that stay.
 *
 * No work begins in the last fifth of the `timeout`, or in its last 25 s if that is shorter. Handlers that still run at
 * the end get their `signal`, and a later call repeats their work.
 *
 * @param options those of {@link open}, with the `entities` and `workflows` to run. Each call needs a new driver.
 * @param begin starts the workers of queues, and may set schedules
 * @throws TroupeError as `open` does, or `TIMEOUT` if the opening and `begin` take all the time
 * @example
 * const { jobs, isDone } = await workDue(
 *   { driver: postgres(url), workflows: [order] },
 *   (troupe) => troupe.queue(emails).work(sendEmail),
 *   { timeout: '50s' },
 * )
 */
export function workDue<Given extends FacetDriver>(
  options: DriverOptions<Given>,
  begin?: (troupe: TroupeWith<Given>) => unknown,
  limits?: WorkDueOptions,
): Promise<WorkDueResult>
export function workDue<Given extends Drivers, Rest extends FacetDriver | undefined = undefined>(
  options: DriversOptions<Given, Rest>,
  begin?: (troupe: TroupeWith<CombinedDriver<Given, Rest>>) => unknown,
  limits?: WorkDueOptions,
): Promise<WorkDueResult>
export function workDue(
  options: OpenOptions,
  begin?: (troupe: Troupe) => unknown,
  limits?: WorkDueOptions,
): Promise<WorkDueResult>
export function workDue(
  options: AnyOptions,
  begin: (troupe: never) => unknown = () => {},
  limits: WorkDueOptions = {},
): Promise<WorkDueResult> {
  // The declarations above say which Troupe belongs to which options.
  return forCaller(detach(() => work(options, begin as (troupe: Troupe) => unknown, limits)))
}

async function work(
  options: AnyOptions,
  begin: (troupe: Troupe) => unknown,
  limits: WorkDueOptions,
): Promise<WorkDueResult> {
  checkFunction('begin', begin)
  refuseUnknownOptions('workDue', limits, OPTIONS)
  const { timeout = DEFAULT_DRAIN_MS } = limits
  const timeoutMs = checkedDuration('timeout', timeout, 1)
  await loadOpenTelemetry()
  const troupe = openBriefly(options)
  return dueWorkOf(troupe).run(timeoutMs, troupe.opened, () => begin(troupe))
}
