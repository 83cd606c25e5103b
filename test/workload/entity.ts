/**
 * The `entity` workload: programs run entities, each of which is a register with timers, and call those of all programs.
 */

import { defineEntity } from '../../src/api/entity/definition/define.ts'
import { fixedDelay } from '../../src/api/message/retry.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import type { Millis } from '../../src/base/time.ts'
import type { Program, ProgramContext } from '../../src/testing/simulation/cluster/program.ts'
import type { Coverage } from '../../src/testing/simulation/world/coverage.ts'
import { complete, fail, giveUp, History, type RegisterCall, type RegisterReply } from './check/history.ts'
import { checkLinearizable } from './check/linearizability.ts'
import { type Audited, attempt, auditor, producer, type Workload, type WorkloadPorts } from './workload.ts'

const HOSTS = 4
const IDS = ['a', 'b', 'c', 'd', 'e', 'f']
const PAUSE_MS: Millis = 60
const BURST = 6
const CALL_MS: Millis = 5000
const LONGEST_TIMER_MS = 3000
/** How long timers may take after the faults, because failed attempts are repeated with growing pauses. */
const RING_MS: Millis = 60_000

interface RegisterState {
  value: string
  /** The number of writes. */
  revision: number
  /** The names of the timers that have fired. */
  rung: string[]
}

const register = defineEntity('register', {
  state: (): RegisterState => ({ value: '', revision: 0, rung: [] }),
  idle: 500,
  timerAttempts: 1000,
  timerRetry: fixedDelay(500),
  handlers: {
    write: ({ state }, value: string, expected?: number): RegisterReply => {
      if (expected !== undefined && expected !== state.revision) return { type: 'conflict', revision: state.revision }
      state.value = value
      state.revision += 1
      return { type: 'written', revision: state.revision }
    },
    plan: (self, name: string, delay: Millis) => self.setTimer(name, { delay, handler: 'ring', input: [name] }),
    ring: ({ state }, name: string) => void state.rung.push(name),
  },
  queries: {
    read: ({ state: { value, revision } }): RegisterReply =>
      revision === 0 ? { type: 'absent' } : { type: 'present', value, revision },
    rung: ({ state }) => state.rung,
  },
})

interface Log extends Audited {
  readonly history: History
  readonly coverage: Coverage
  /** The timers whose creation was confirmed, by the id of their entity. */
  readonly planned: Map<string, string[]>
  /** Sentences about timers that fired twice or never. */
  readonly faults: string[]
  clients: number
}

export function entityWorkload({ coverage }: WorkloadPorts): Workload {
  const history = new History()
  const planned = new Map(IDS.map((id) => [id, []]))
  const log: Log = { history, coverage, planned, faults: [], clients: 0, working: new Set(), isAudited: false }
  return {
    programs: [
      { ...auditor(log, (troupe, context) => audit(log, troupe, context)), entities: [register] },
      ...Array.from({ length: HOSTS }, (_, at) => host(at, log)),
    ],
    // All nodes must be healed: programs whose nodes cannot reach each other cannot call each other's entities.
    needsAll: true,
    isDone: () => log.isAudited,
    judge: () => {
      const result = checkLinearizable(history.operations)
      const isSound = result.verdict === 'linearizable'
      return isSound ? log.faults : [...log.faults, `entity ${result.key} is ${result.verdict}`]
    },
    history: history.operations,
  }
}

function host(number: number, log: Log): Program {
  let client = 0
  const program = producer(`host-${number}`, {
    working: log.working,
    pauseMs: PAUSE_MS,
    async make(context, count, troupe) {
      // Use a new client number in the history, because a killed program may have left a call without an outcome.
      if (count === 0) client = ++log.clients
      const id = IDS[context.random.below(IDS.length)] ?? ''
      const choice = context.random.next()
      if (choice < 0.1) await plan(log, { troupe, context, id }, `${client}:${count}`)
      else if (choice < 0.2) await burst(log, { troupe, context, id })
      else if (!(await operate(log, { troupe, context, id }, { client, count }))) client = ++log.clients
    },
  })
  return { ...program, entities: [register] }
}

interface Place {
  readonly troupe: Troupe
  readonly context: ProgramContext
  readonly id: string
}

/** Reads or writes a register. Returns false if the outcome is unknown. */
async function operate(
  { history, coverage }: Log,
  { troupe, context, id }: Place,
  { client, count }: { readonly client: number; readonly count: number },
): Promise<boolean> {
  const { random, now } = context
  const nanos = (): number => Math.round(now() * 1e6)
  const isRead = random.next() < 0.5
  const expected = random.next() < 0.3 ? random.below(20) : undefined
  const call: RegisterCall = isRead ? { type: 'get' } : { type: 'set', value: `${client}:${count}`, expected }
  const operation = history.invoke(client, id, call, nanos())
  const entity = troupe.entity(register, id).with({ timeout: CALL_MS })
  const made = await attempt(call.type === 'get' ? entity.read() : entity.write(`${client}:${count}`, expected))
  if (made.outcome === 'ok') complete(operation, made.value, nanos())
  else if (made.outcome === 'failed') fail(operation, made.code, nanos())
  else {
    coverage.reached('outcome-unknown')
    giveUp(operation, made.code)
  }
  return made.outcome !== 'unknown'
}

/** Makes calls at once, so that they wait for each other, and share a commit. */
async function burst(log: Log, place: Place): Promise<void> {
  await Promise.all(Array.from({ length: BURST }, () => operate(log, place, { client: ++log.clients, count: 0 })))
}

async function plan({ planned }: Log, { troupe, context, id }: Place, name: string): Promise<void> {
  const delay = context.random.below(LONGEST_TIMER_MS)
  const made = await attempt(troupe.entity(register, id).with({ timeout: CALL_MS }).plan(name, delay))
  if (made.outcome === 'ok') planned.get(id)?.push(name)
}

/** Checks after the faults that all entities answer, that each confirmed timer has fired, and none twice. */
async function audit({ planned, faults }: Log, troupe: Troupe, { now, sleep }: ProgramContext): Promise<void> {
  const end = now() + RING_MS
  for (const [id, names] of planned) {
    for (let isDone = false; !isDone; await sleep(500)) {
      const found = await attempt(troupe.entity(register, id).with({ timeout: CALL_MS }).rung())
      const rung = found.outcome === 'ok' ? found.value : []
      const missing = names.filter((name) => !rung.includes(name))
      const twice = rung.filter((name, at) => rung.indexOf(name) !== at)
      if (twice.length > 0) faults.push(`timers ${twice.join(', ')} of entity ${id} fired twice`)
      isDone = (found.outcome === 'ok' && missing.length === 0) || twice.length > 0 || now() > end
      if (now() <= end || twice.length > 0) continue
      if (found.outcome !== 'ok') faults.push(`entity ${id} does not answer: ${found.code}`)
      else if (missing.length > 0) faults.push(`timers ${missing.join(', ')} of entity ${id} never fired`)
    }
  }
}
