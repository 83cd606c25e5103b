/** Fences the writes of tools to maps without a leader: see docs/decisions/0092-tools-write-under-a-fence.md. */

import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { allEnded } from '../../../call/steps.ts'
import type { CallOptions, EventualMaps, WarrantOptions, WarrantScope } from '../../../contract/contract.ts'
import type { MemberStatus } from '../../../contract/model/status.ts'
import { FENCING_TOKENS, writeFencingToken } from '../../format/wire/fencing-token.ts'
import { OPERATION } from '../../format/wire/request.ts'
import type { Verb } from '../route/operation.ts'

/** The digits of the highest step, so that the tokens of a name are in the order of their steps. */
const DIGITS = 16
const EVERY_KEY = { isNewest: false, isContested: false, limit: Number.POSITIVE_INFINITY } as const

interface TokenMap extends Pick<EventualMaps, 'write' | 'scan'> {
  /** Resolves once the node of this program has compared its data with all members but `without`. */
  allChanges(without: readonly string[], options: CallOptions): Promise<unknown>
  members(options: CallOptions): Promise<readonly MemberStatus[]>
}

/** Returns the verb of a call that a node executes only while it has the fencing token of the options, if any. */
export function fenced<Answer>(verb: Verb<Answer>, { warrant: token }: WarrantOptions): Verb<Answer> {
  if (token === undefined) return verb
  const encode: Verb<Answer>['encode'] = (writer, operation) => {
    writeFencingToken(writer, token, verb.operation)
    verb.encode(writer, operation)
  }
  return { ...verb, operation: OPERATION.fenced, encode }
}

export async function takeFencingToken(
  maps: TokenMap,
  name: string,
  step: number,
  scope: WarrantScope,
): Promise<string> {
  const token = `${name}\n${String(step).padStart(DIGITS, '0')}`
  await maps.write(FENCING_TOKENS, token, { steps: [{ type: 'add', path: '' }], context: [] }, scope)
  // Any two majorities share a member. So this run finds the tokens of earlier runs, and later runs find this one.
  await compare(maps, scope).catch(async (error: unknown) => {
    await remove(maps, token, scope).catch(() => {})
    throw error
  })
  const earlier: string[] = []
  for await (const { key } of maps.scan(
    FENCING_TOKENS,
    { from: `${name}\n`, until: token },
    { ...scope, ...EVERY_KEY },
  ))
    earlier.push(key)
  if (earlier.length === 0) return token
  await allEnded(earlier.map((key) => remove(maps, key, scope)))
  // The first comparison takes the earlier tokens from all members. The second one brings their last writes.
  const all = { ...scope, allowsMinority: false }
  await compare(maps, all)
  await compare(maps, all)
  return token
}

export async function releaseFencingToken(maps: TokenMap, token: string, scope: WarrantScope): Promise<void> {
  await remove(maps, token, scope)
  await compare(maps, scope)
}

function remove(maps: TokenMap, token: string, options: CallOptions): Promise<unknown> {
  return maps.write(FENCING_TOKENS, token, { steps: [{ type: 'remove', path: '' }], context: [] }, options)
}

async function compare(maps: TokenMap, scope: WarrantScope): Promise<void> {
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
