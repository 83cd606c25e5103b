/** Wraps a driver that does not count its calls itself, so that programs on any engine have the same metrics. */

import type { CallMeters, Measured } from '../../telemetry/metric/call-meters.ts'
import type { Label } from '../operations.ts'
import type { CompleteDriver } from './complete.ts'
import { invoke, isCounted, labelOf, observed, splitLabel, subjectOf, wrapDriver } from './wrap.ts'

export function measuredDriver(driver: CompleteDriver, meters: CallMeters): CompleteDriver {
  // Operations with the same label share one object, because the meters keep a series for each object.
  const known = new Map<Label, Measured>()
  const measuredAs = (label: Label): Measured => {
    let measured = known.get(label)
    if (measured === undefined) {
      measured = splitLabel(label)
      known.set(label, measured)
    }
    return measured
  }
  return wrapDriver(driver, isCounted, (operation, facet) => {
    const measure = (args: unknown[]): Promise<unknown> => {
      const call = (): Promise<unknown> => invoke(operation, facet, args) as Promise<unknown>
      return meters.measure(measuredAs(labelOf(operation, args)), subjectOf(args), call)
    }
    return (...args) => observed(operation, args, measure)
  })
}
