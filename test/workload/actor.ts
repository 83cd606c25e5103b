/**
 * The `actor` workload: programs link to each other's actors, monitor them and call them. They block their event loops
 * while they wait for replies, and at the end they drain with many actors.
 */

import type { ActorRef } from '../../src/api/actor/process/actor-ref.ts'
import type { HandlersOf } from '../../src/api/actor/process/definition.ts'
import type { ExitSignal } from '../../src/api/actor/process/notice.ts'
import type { ProcessSelf } from '../../src/api/actor/process/plain.ts'
import { defineActor } from '../../src/api/actor/server/definition.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import type { Millis } from '../../src/base/time.ts'
import type { Program, ProgramContext } from '../../src/testing/simulation/cluster/program.ts'
import type { FaultKind, Scenario } from '../../src/testing/simulation/world/scenario.ts'
import { judgeMishaps, Life, type Mishap } from './check/actor.ts'
import { attempt, type Workload, type WorkloadPorts } from './workload.ts'

const MEMBERS = 5
const PAUSE_MS: Millis = 200
const BEAT_MS: Millis = 250
const CALL_MS: Millis = 500
const LONGEST_BLOCK_MS: Millis = 1000
/** How many mean delays of the network a reply may take. */
const WAY_DELAYS = 30
const DRAIN_MS: Millis = 5000
/** A flood asks for more replies than may wait for a program. The driver has room for two further ones. */
const FLOOD = { calls: 22, bytes: 1_000_000, mostKept: 19, chance: 0.003 }
const OF_PROGRAMS: readonly FaultKind[] = ['kill', 'stall']

interface Log {
  readonly history: object[]
  readonly faults: string[]
  readonly mishaps: Mishap[]
  readonly lives: Map<string, Life>
  /** When each bond's last call was answered, and the number of its last message that has arrived. */
  readonly arrivals: Map<string, { readonly at: Millis; readonly number: number }>
  readonly working: Set<string>
  /** A reply counts as in time if it leaves so long before the deadline. */
  readonly wayMs: Millis
  hasFlooded: boolean
}

/** The program that uses an actor. */
interface Member {
  readonly log: Log
  readonly troupe: Troupe
  readonly context: ProgramContext
  readonly life: Life
}

/** The link and monitor from a member to an actor. Their messages have consecutive numbers. */
interface Bond {
  readonly name: string
  readonly actor: ActorRef<HandlersOf<typeof keeper>>
  readonly far: Life
  sent: number
  isOver: boolean
}

const keeper = defineActor('keeper', {
  trapExits: true,
  state: (member: Member) => member,
  handlers: {
    note: ({ state: { log, context } }, bond: string, number: number, replyBytes: number) => {
      const last = log.arrivals.get(bond)?.number ?? 0
      if (number !== last + 1) log.faults.push(`message ${number} of ${bond} came after message ${last}`)
      log.arrivals.set(bond, { at: context.now(), number })
      return new Uint8Array(replyBytes)
    },
  },
})

export function actorWorkload({ scenario }: WorkloadPorts): Workload {
  const collections = { history: [], faults: [], mishaps: [], lives: new Map(), arrivals: new Map() }
  const wayMs = WAY_DELAYS * scenario.network.delayMs[1]
  const log: Log = { ...collections, working: new Set(), wayMs, hasFlooded: false }
  return {
    programs: Array.from({ length: MEMBERS }, (_, at) => program(at, at % 2 === 0 && scenario.nodes > 1, log)),
    needsAll: true,
    isDone: () => log.working.size === 0,
    judge: () => [...log.faults, ...judgeMishaps(log.mishaps, conductOfNodes(scenario))],
    history: log.history,
  }
}

function conductOfNodes({ faults }: Scenario): 'steady' | 'restarting' | 'faulty' {
  const ofNodes = faults.filter((fault) => !OF_PROGRAMS.includes(fault))
  if (ofNodes.length === 0) return 'steady'
  return ofNodes.every((fault) => fault === 'restart') ? 'restarting' : 'faulty'
}

function program(number: number, isClient: boolean, log: Log): Program {
  const name = `member-${number}`
  return {
    name,
    async run(troupe, context) {
      log.working.add(name)
      const member = { log, troupe, context, life: new Life(context.name, isClient, context.now()) }
      log.lives.set(context.name, member.life)
      const beating = beat(member)
      await troupe.actors.group('keepers').join(await troupe.spawn(keeper, { input: member }), { meta: context.name })
      const bonds = new Map<Life, Bond>()
      while (!context.closing.aborted) {
        const bond = await pickBond(member, bonds)
        if (bond !== undefined) await use(member, bond)
        await context.sleep(-PAUSE_MS * Math.log(1 - context.random.next()))
      }
      log.working.delete(name)
      await beating
      await drain(member)
    },
  }
}

async function beat({ life, context: { closing, now, sleep } }: Member): Promise<void> {
  for (; !closing.aborted; await sleep(BEAT_MS)) life.beat(now())
}

/** Picks the actor of another program, and links to it unless there is a link. */
async function pickBond(member: Member, bonds: Map<Life, Bond>): Promise<Bond | undefined> {
  const { log, troupe, context, life } = member
  const listed = await attempt(troupe.actors.group<never, string>('keepers').members())
  const picked = listed.outcome === 'ok' ? listed.value[context.random.below(listed.value.length)] : undefined
  const far = log.lives.get(picked?.meta ?? '')
  if (picked === undefined || far === undefined || far === life) return undefined
  if (bonds.get(far)?.isOver === false) return bonds.get(far)
  const name = `${life.name} to ${far.name} since ${context.now()}`
  const bond: Bond = { name, actor: picked.actor as Bond['actor'], far, sent: 0, isOver: false }
  bonds.set(far, bond)
  const broken = (reason: unknown): void => {
    bond.isOver = true
    if (reason === 'noconnection') log.mishaps.push({ type: 'broken link', near: life, far, at: context.now() })
  }
  void picked.actor.ended().then(broken)
  await troupe.spawn(async (self: ProcessSelf<ExitSignal>) => {
    self.trapExits = true
    self.link(picked.actor)
    broken((await self.receive()).reason)
  })
  return bond
}

/** Sends a message and a call, and sometimes blocks the event loop until after the call's deadline. */
async function use(member: Member, bond: Bond): Promise<void> {
  const { log, context, life } = member
  const { random, now } = context
  if (bond.isOver) return
  if (!log.hasFlooded && random.next() < FLOOD.chance) return flood(member, bond)
  const deadline = now() + CALL_MS
  bond.actor.cast.note(bond.name, ++bond.sent, 0)
  const call = bond.actor.with({ timeout: CALL_MS }).call.note(bond.name, ++bond.sent, random.below(20_000))
  const made = attempt(call, 'ACTOR_ENDED')
  if (random.next() < 0.05) await block(member, random.next() * LONGEST_BLOCK_MS)
  const ended = await made
  log.history.push({ bond: bond.name, number: bond.sent, outcome: ended.outcome })
  if (ended.outcome === 'ok') return
  bond.isOver = true
  const arrival = log.arrivals.get(bond.name)
  if (ended.code === 'TIMEOUT' && arrival?.number === bond.sent && arrival.at < deadline - log.wayMs && !log.hasFlooded)
    log.mishaps.push({ type: 'ignored reply', near: life, far: bond.far, at: arrival.at })
}

/** Asks for many long replies, and reads none of them for a while. */
async function flood(member: Member, bond: Bond): Promise<void> {
  const { log, life } = member
  log.hasFlooded = true
  const call = () => attempt(bond.actor.call.note(bond.name, ++bond.sent, FLOOD.bytes), 'ACTOR_ENDED')
  const calls = Promise.all(Array.from({ length: FLOOD.calls }, call))
  const end = member.context.now() + LONGEST_BLOCK_MS
  await block(member, LONGEST_BLOCK_MS)
  const kept = (await calls).filter(({ outcome }) => outcome === 'ok').length
  bond.isOver = true
  if (kept > FLOOD.mostKept && (log.arrivals.get(bond.name)?.at ?? end) < end)
    log.faults.push(`${bond.far.name} kept ${kept} replies of ${FLOOD.bytes} bytes for the blocked ${life.name}`)
}

async function block({ context, life }: Member, duration: Millis): Promise<void> {
  // Let the calls leave first.
  await context.sleep(0.01)
  life.beat(context.now())
  await context.block(duration)
  life.beat(context.now())
}

/** Starts actors whose clean-ups take longer in all than a drain may, and checks that the drain runs each. */
async function drain({ log, troupe, context: { name, random, sleep } }: Member): Promise<void> {
  let open = 0
  const terminate = async (): Promise<void> => {
    await sleep(random.next() * (DRAIN_MS / 2))
    open--
  }
  const types = ['session', 'device', 'room'].map((type) =>
    defineActor(type, {
      state: (other: ActorRef | undefined, self) => other && self.link(other),
      handlers: {},
      terminate,
    }),
  )
  let last: ActorRef | undefined
  for (const type of types) {
    for (let left = random.below(8); left > 0; left--, open++)
      last = await troupe.spawn(type, { input: random.next() < 0.3 ? last : undefined })
  }
  await troupe.drain({ timeout: DRAIN_MS })
  if (open > 0) log.faults.push(`the drain of ${name} skipped the clean-up of ${open} actors`)
}
