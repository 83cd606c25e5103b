/**
 * Refuses the calls and options of strong maps on maps of other kinds. Their types lack them, but a program without types
 * must learn why, and what to do.
 */

import { invalidArgument } from '../../../base/argument.ts'
import type { Duration } from '../../../base/duration.ts'
import { TroupeError } from '../../../base/error.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { type Checked, checkedCall } from '../call.ts'
import { EXPIRY_OPTIONS } from './expiry.ts'
import { MapHandle } from './map-handle.ts'

/** Says why a kind of map lacks a call or an option, and what its user can do. */
export type Reason = (name: string) => string

const CONDITIONS = ['ifRevision', 'fence'] as const
/** For each call, the options of strong maps that another kind lacks. */
const STRONG_OPTIONS: Readonly<Record<string, readonly string[]>> = {
  'map.get': ['read'],
  'map.getMany': ['read'],
  'map.set': [...CONDITIONS, 'ack', ...EXPIRY_OPTIONS],
  'map.setMany': ['fence', ...EXPIRY_OPTIONS],
  'map.delete': [...CONDITIONS, 'ack'],
  'map.deleteMany': ['fence'],
  'map.touch': CONDITIONS,
  'map.update': ['fence', 'ttl'],
  'map.scan': ['read', 'reverse', 'onMissing'],
  'map.watch': ['from'],
}
/** These calls throw, as they do in released versions. All others reject. */
const THROWING: ReadonlySet<string> = new Set(['watch', 'clear'])

/** Gives a class of handles each call of a strong map that it lacks. Such a call fails with `UNSUPPORTED`. */
export function refuseOtherCalls({ prototype }: { readonly prototype: object }, reason: Reason): void {
  for (const call of Object.getOwnPropertyNames(MapHandle.prototype)) {
    if (call in prototype) continue
    const refuse = function (this: { readonly name: string }): Promise<never> {
      const message = `'${this.name}' has no \`${call}\`, because ${reason(call)}`
      const error = new TroupeError('UNSUPPORTED', message, { details: { map: this.name, call } })
      if (THROWING.has(call)) throw error
      return Promise.reject(error)
    }
    Object.defineProperty(prototype, call, { value: refuse, writable: true, configurable: true })
  }
}

/** Like `checkedCall`, but explains an unknown option that strong maps have. */
export function checkedCallOfKind<Options extends CallOptions<Duration>>(
  call: string,
  options: Options,
  known: ReadonlySet<string>,
  reason: Reason,
): Checked<Options> {
  for (const name in options) {
    if (!known.has(name) && STRONG_OPTIONS[call]?.includes(name) === true)
      throw invalidArgument(`${call} has no option '${name}' on this map, because ${reason(name)}`)
  }
  return checkedCall(call, options, known)
}
