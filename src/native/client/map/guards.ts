/** Fences the writes of tools to maps without a leader: see docs/decisions/0092-tools-write-under-a-fence.md. */

import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { allEnded } from '../../../call/steps.ts'
import type { CallOptions, EventualMaps, GuardOptions } from '../../../contract/contract.ts'
import { GUARDS, writeGuard } from '../../format/wire/guard.ts'
import { OPERATION } from '../../format/wire/request.ts'
import type { Verb } from '../route/operation.ts'

/** The digits of the highest step, so that the guards of a name are in the order of their steps. */
const DIGITS = 16
const EVERY_KEY = { isNewest: false, isContested: false, limit: Number.POSITIVE_INFINITY } as const

interface GuardMap extends Pick<EventualMaps, 'write' | 'scan'> {
  /** Resolves once the node of this program has compared its data with all members. */
  allChanges(without: readonly string[], options: CallOptions): Promise<unknown>
}

/** Returns the verb of a call that a node executes only while it has the guard of the options, if these have one. */
export function guarded<Answer>(verb: Verb<Answer>, { guard }: GuardOptions): Verb<Answer> {
  if (guard === undefined) return verb
  const encode: Verb<Answer>['encode'] = (writer, operation) => {
    writeGuard(writer, guard, verb.operation)
    verb.encode(writer, operation)
  }
  return { ...verb, operation: OPERATION.guarded, encode }
}

export async function takeGuard(maps: GuardMap, name: string, step: number, options: CallOptions): Promise<string> {
  const guard = `${name}\n${String(step).padStart(DIGITS, '0')}`
  await maps.write(GUARDS, guard, { steps: [{ type: 'add', path: '' }], context: [] }, options)
  const earlier: string[] = []
  for await (const { key } of maps.scan(GUARDS, { from: `${name}\n`, until: guard }, { ...options, ...EVERY_KEY }))
    earlier.push(key)
  await allEnded(earlier.map((key) => remove(maps, key, options)))
  // The first comparison takes the earlier guards from all members. The second one brings their last writes.
  await compare(maps, options)
  await compare(maps, options)
  return guard
}

export async function releaseGuard(maps: GuardMap, guard: string, options: CallOptions): Promise<void> {
  await remove(maps, guard, options)
  await compare(maps, options)
}

function remove(maps: GuardMap, guard: string, options: CallOptions): Promise<unknown> {
  return maps.write(GUARDS, guard, { steps: [{ type: 'remove', path: '' }], context: [] }, options)
}

async function compare(maps: GuardMap, options: CallOptions): Promise<void> {
  try {
    await maps.allChanges([], options)
  } catch (error) {
    if (!isTroupeError(error, 'TIMEOUT')) throw error
    const rule = 'all members must answer while a tool moves the keys of eventually consistent or Paxos maps'
    throw new TroupeError('TIMEOUT', `${rule}: start or remove the missing ones, which \`troupe status\` shows`, {
      cause: error,
    })
  }
}
