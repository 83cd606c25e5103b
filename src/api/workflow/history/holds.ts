/** The times until which `slowDown` holds the steps of a workflow, or those of one key. The gates of steps read them. */

import type { WallMillis } from '../../../base/time.ts'
import { NO_OPTIONS } from '../../data/call.ts'
import { defineMap } from '../../data/map/map.ts'
import type { TransactionParts } from '../../transaction/run.ts'
import { transact } from '../../transaction/transaction.ts'
import { gateKey, PLACEMENT } from './mail.ts'
import type { StoreParts } from './store.ts'

const HOLDS = defineMap<WallMillis>('troupe/workflow/hold', { placement: PLACEMENT })

/** Names the gate of all steps, or of those with this key. */
export function stepsGate(key?: string): string {
  return key === undefined ? 'steps' : `steps ${key}`
}

/** A shorter hold does not end a longer one. Only a retry of the run ends it, so it lasts at most a day. */
export function hold(parts: TransactionParts & StoreParts, workflow: string, gate: string, ms: number): Promise<void> {
  const ttl = Math.min(ms, 86_400_000)
  const [key, until] = [gateKey(workflow, gate), parts.engineClock.wallTime() + ttl]
  return transact(
    parts,
    async ({ get, set }) => {
      if (((await get(HOLDS, key)) ?? 0) < until) set(HOLDS, key, until, { ttl })
    },
    NO_OPTIONS,
  )
}

/** Ends the holds that concern the steps of this key. Each of their gates must then get a tick. */
export function endHolds({ driver }: StoreParts, workflow: string, key: string | undefined): Promise<unknown> {
  const names = [...new Set([stepsGate(key), stepsGate()])].map((gate) => gateKey(workflow, gate))
  return Promise.all(names.map((name) => driver.maps.delete(HOLDS.name, name, NO_OPTIONS)))
}

/** Resolves with 0 if the gate has no hold of its own. */
export async function heldUntil({ driver, codec }: StoreParts, workflow: string, gate: string): Promise<WallMillis> {
  const { value } = await driver.maps.get(HOLDS.name, gateKey(workflow, gate), NO_OPTIONS)
  return value === undefined ? 0 : (codec.decode(value) as WallMillis)
}

/** Like `heldUntil`, but the hold of all steps also holds the gate of each key. */
export async function closedUntil(parts: StoreParts, workflow: string, gate: string): Promise<WallMillis> {
  const gates = gate.startsWith('steps') ? [...new Set([gate, stepsGate()])] : []
  return Math.max(0, ...(await Promise.all(gates.map((each) => heldUntil(parts, workflow, each)))))
}
