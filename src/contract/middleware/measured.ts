/** Wraps a driver that does not count its calls itself, so that programs on any engine have the same metrics. */

import { type LastCall, rethrowing } from '../../call/caller-stack.ts'
import type { UnfinishedWrites } from '../../call/unfinished-writes.ts'
import type { CallMeters, Measured } from '../../telemetry/metric/call-meters.ts'
import type { CallOptions } from '../contract.ts'
import type { Label } from '../operations.ts'
import type { CompleteDriver } from './complete.ts'
import { invoke, isCounted, labelOf, observed, splitLabel, titleOf, wrapDriver } from './wrap.ts'

export function measuredDriver(
  driver: CompleteDriver,
  meters: CallMeters,
  last: LastCall = { promise: undefined },
  unfinished?: UnfinishedWrites,
): CompleteDriver {
  // Operations with the same label share one object, because the meters keep a series for each object.
  const known = new Map<Label, Measured>()
  const measuredAs = (label: Label): Measured => known.getOrInsertComputed(label, splitLabel)
  return wrapDriver(driver, isCounted, (operation, facet) => {
    const optionsAt = operation.args.indexOf('options')
    const writes = operation.label === 'map.get' || operation.facet === 'locks' ? undefined : unfinished
    const measure = (args: unknown[]): Promise<unknown> => {
      const call = (): Promise<unknown> => invoke(operation, facet, args) as Promise<unknown>
      const rethrow = rethrowing((args[optionsAt] as CallOptions | undefined)?.signal)
      last.promise = meters.measure(measuredAs(labelOf(operation, args)), titleOf(operation, args), call, {
        rethrow,
        ended: writes?.begin(),
      })
      return last.promise
    }
    return (...args) => observed(operation, args, measure)
  })
}
