/** Fences the writes of tools to maps without a leader: see docs/decisions/0092-tools-write-under-a-fence.md. */

import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { allEnded } from '../../../call/steps.ts'
import type { CallOptions, EventualMaps, WarrantOptions, WarrantScope } from '../../../contract/contract.ts'
import type { MemberStatus } from '../../../contract/model/status.ts'
import { OPERATION } from '../../format/wire/request.ts'
import { WARRANTS, writeWarrant } from '../../format/wire/warrant.ts'
import type { Verb } from '../route/operation.ts'

/** The digits of the highest step, so that the warrants of a name are in the order of their steps. */
const DIGITS = 16
const EVERY_KEY = { isNewest: false, isContested: false, limit: Number.POSITIVE_INFINITY } as const

interface WarrantMap extends Pick<EventualMaps, 'write' | 'scan'> {
  /** Resolves once the node of this program has compared its data with all members but `without`. */
  allChanges(without: readonly string[], options: CallOptions): Promise<unknown>
  members(options: CallOptions): Promise<readonly MemberStatus[]>
}

/** Returns the verb of a call that a node executes only while it has the warrant of the options, if these have one. */
export function warranted<Answer>(verb: Verb<Answer>, { warrant }: WarrantOptions): Verb<Answer> {
  if (warrant === undefined) return verb
  const encode: Verb<Answer>['encode'] = (writer, operation) => {
    writeWarrant(writer, warrant, verb.operation)
    verb.encode(writer, operation)
  }
  return { ...verb, operation: OPERATION.warranted, encode }
}

export async function takeWarrant(maps: WarrantMap, name: string, step: number, scope: WarrantScope): Promise<string> {
  const warrant = `${name}\n${String(step).padStart(DIGITS, '0')}`
  await maps.write(WARRANTS, warrant, { steps: [{ type: 'add', path: '' }], context: [] }, scope)
  // Any two majorities share a member. So this run finds the warrants of earlier runs, and later runs find this one.
  await compare(maps, scope).catch(async (error: unknown) => {
    await remove(maps, warrant, scope).catch(() => {})
    throw error
  })
  const earlier: string[] = []
  for await (const { key } of maps.scan(WARRANTS, { from: `${name}\n`, until: warrant }, { ...scope, ...EVERY_KEY }))
    earlier.push(key)
  if (earlier.length === 0) return warrant
  await allEnded(earlier.map((key) => remove(maps, key, scope)))
  // The first comparison takes the earlier warrants from all members. The second one brings their last writes.
  const all = { ...scope, allowsMinority: false }
  await compare(maps, all)
  await compare(maps, all)
  return warrant
}

export async function releaseWarrant(maps: WarrantMap, warrant: string, scope: WarrantScope): Promise<void> {
  await remove(maps, warrant, scope)
  await compare(maps, scope)
}

function remove(maps: WarrantMap, warrant: string, options: CallOptions): Promise<unknown> {
  return maps.write(WARRANTS, warrant, { steps: [{ type: 'remove', path: '' }], context: [] }, options)
}

async function compare(maps: WarrantMap, scope: WarrantScope): Promise<void> {
  const members = await maps.members(scope)
  const down = members.filter(({ state }) => state === 'down').map(({ node }) => node)
  const isEnough = scope.allowsMinority === true && down.length * 2 < members.length
  try {
    await maps.allChanges(isEnough ? down : [], scope)
  } catch (error) {
    if (!isTroupeError(error, 'TIMEOUT')) throw error
    const rule =
      'all members must answer before a tool moves eventually consistent keys, or takes over from another run'
    const remedy =
      isEnough || down.length === 0
        ? 'start or replace the missing ones, which `troupe status` shows'
        : `start ${down.join(' and ')}, or run \`troupe replace\` for a member that is lost`
    throw new TroupeError('TIMEOUT', `${rule}: ${remedy}`, { cause: error, details: { down } })
  }
}
