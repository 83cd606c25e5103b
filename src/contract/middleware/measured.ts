/** Wraps a driver that does not count its calls itself, so that programs on any engine have the same metrics. */

import type { CallMeters } from '../../telemetry/metric/call-meters.ts'
import type { CompleteDriver } from './complete.ts'
import { invoke, isCounted, labelsOf, observed, subjectOf, wrapDriver } from './wrap.ts'

export function measuredDriver(driver: CompleteDriver, meters: CallMeters): CompleteDriver {
  return wrapDriver(driver, isCounted, (operation, facet) => {
    const labels = labelsOf(operation)
    const measure = (args: unknown[]): Promise<unknown> =>
      meters.measure(labels(args), subjectOf(args), () => invoke(operation, facet, args) as Promise<unknown>)
    return (...args) => observed(operation, args, measure)
  })
}
