/**
 * The `transfer` workload: programs move money between three maps with `troupe.transaction`, and others read all three
 * at once. No reader may see a sum other than zero, and each transfer happens exactly once.
 */

import { defineMap } from '../../src/api/data/map/map.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import type { Transaction } from '../../src/api/transaction/run.ts'
import { required } from '../../src/base/assert.ts'
import type { Millis } from '../../src/base/time.ts'
import type { ProgramContext } from '../../src/testing/simulation/cluster/program.ts'
import { attempt, auditor, producer, type Workload, type WorkloadPorts } from './workload.ts'

const CALL_MS: Millis = 5000
const PAUSE_MS: Millis = 100
const OWNERS = ['ann', 'bob'] as const
const ACCOUNTS = ['cash', 'bank', 'shares'].map((name) => defineMap<number>(name, { placement: 'money' }))
const counts = defineMap<number>('transfers', { placement: 'money' })

type Owner = (typeof OWNERS)[number]

/** How many transfers of an owner have succeeded, and how many have an unknown outcome. */
interface Tally {
  ok: number
  unknown: number
}

interface TransferLog {
  readonly events: { readonly owner: Owner; readonly sum: number; readonly transfers: number }[]
  readonly tallies: Readonly<Record<Owner, Tally>>
  readonly working: Set<string>
  readonly broken: string[]
  isAudited: boolean
}

export function transferWorkload(_ports: WorkloadPorts): Workload {
  const tallies = { ann: { ok: 0, unknown: 0 }, bob: { ok: 0, unknown: 0 } }
  const log: TransferLog = { events: [], tallies, working: new Set(), broken: [], isAudited: false }
  const plan = { working: log.working, pauseMs: PAUSE_MS }
  const moving = (context: ProgramContext, _number: number, troupe: Troupe): Promise<void> => move(troupe, context, log)
  const reading = (context: ProgramContext, _number: number, troupe: Troupe): Promise<unknown> =>
    attempt(read(troupe, ownerOf(context), log))
  return {
    programs: [
      auditor(log, async (troupe, { sleep }) => {
        for (const owner of OWNERS) while ((await attempt(read(troupe, owner, log))).outcome !== 'ok') await sleep(200)
        judgeCounts(log)
      }),
      ...[0, 1, 2].map((at) => producer(`mover-${at}`, { ...plan, make: moving })),
      ...[0, 1].map((at) => producer(`reader-${at}`, { ...plan, make: reading })),
    ],
    needsAll: true,
    isDone: () => log.isAudited,
    judge: () => log.broken,
    history: log.events,
  }
}

function ownerOf({ random }: ProgramContext): Owner {
  return random.below(2) === 0 ? 'ann' : 'bob'
}

async function move(troupe: Troupe, context: ProgramContext, { tallies }: TransferLog): Promise<void> {
  const { random } = context
  const owner = ownerOf(context)
  const first = random.below(ACCOUNTS.length)
  const [from, to] = [ACCOUNTS[first], ACCOUNTS[(first + 1) % ACCOUNTS.length]]
  if (from === undefined || to === undefined) return
  const amount = 1 + random.below(100)
  const transfer = async ({ get, set }: Transaction): Promise<void> => {
    set(from, owner, ((await get(from, owner)) ?? 0) - amount)
    set(to, owner, ((await get(to, owner)) ?? 0) + amount)
    set(counts, owner, ((await get(counts, owner)) ?? 0) + 1)
  }
  // A program that is killed meanwhile never learns the outcome.
  tallies[owner].unknown++
  const { outcome } = await attempt(troupe.transaction('money', owner, transfer, { timeout: CALL_MS }))
  if (outcome !== 'unknown') tallies[owner].unknown--
  if (outcome === 'ok') tallies[owner].ok++
}

/** Reads all accounts of an owner as of one moment. */
async function read(troupe: Troupe, owner: Owner, { events, broken }: TransferLog): Promise<void> {
  const readAll = async ({ get }: Transaction): Promise<number[]> =>
    Promise.all([...ACCOUNTS, counts].map(async (map) => (await get(map, owner)) ?? 0))
  const found = await troupe.transaction('money', owner, readAll, { timeout: CALL_MS })
  const transfers = required(found.pop(), 'the count of transfers')
  const sum = found.reduce((total, balance) => total + balance, 0)
  events.push({ owner, sum, transfers })
  if (sum !== 0) broken.push(`a transaction read balances of ${owner} that add up to ${sum} instead of 0`)
}

function judgeCounts({ events, tallies, broken }: TransferLog): void {
  for (const owner of OWNERS) {
    const { ok, unknown } = tallies[owner]
    const transfers = events.findLast((event) => event.owner === owner)?.transfers ?? 0
    if (transfers < ok || transfers > ok + unknown)
      broken.push(`${transfers} transfers of ${owner} have happened, but ${ok} succeeded and ${unknown} are unknown`)
  }
}
