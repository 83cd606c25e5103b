/**
 * The `bank` workload: handlers and timers move money between entities. Meanwhile cron timers go through a faulty
 * deploy, and entities are destroyed, begun anew and given objects of the application.
 */

import type { Troupe } from '../../src/api/runtime/troupe.ts'
import type { Millis } from '../../src/base/time.ts'
import type { Program, ProgramContext } from '../../src/testing/simulation/cluster/program.ts'
import {
  ATTEMPTS,
  account,
  type Board,
  boardOf,
  type Note,
  relay,
  type Statement,
  statementOf,
  type Teller,
  teller,
} from './bank-entities.ts'
import { checkBank, type Transfer } from './check/bank.ts'
import { type Audited, attempt, auditor, clocksLie, producer, type Workload, type WorkloadPorts } from './workload.ts'

const HOSTS = 3
const TELLERS = ['a', 'b', 'c', 'd', 'e', 'f']
const ACCOUNTS = ['x', 'y', 'z']
const STATEMENTS = ['s', 't']
const PAUSE_MS: Millis = 200
const CALL = Object.freeze({ timeout: 8000 })
/** How long timers may take after the faults. */
const TIMERS_MS: Millis = 70_000

interface Log extends Audited {
  readonly transfers: Transfer[]
  readonly confirmed: Set<string>
  /** The statements whose cron timers were confirmed. */
  readonly begun: Set<string>
  /** The notes that handlers have taken from the application, which has not changed them since. */
  readonly notes: Note[]
  readonly faults: string[]
  readonly statement: Statement
  readonly board: Board
  isFaulty: boolean
}

export function bankWorkload({ scenario, random }: WorkloadPorts): Workload {
  const log: Log = {
    transfers: [],
    confirmed: new Set(),
    begun: new Set(),
    notes: [],
    faults: [],
    statement: statementOf(() => log.isFaulty),
    board: boardOf((text) => log.notes[log.notes.push({ text }) - 1] ?? { text }),
    isFaulty: false,
    working: new Set(),
    isAudited: false,
  }
  const deployAt = 3000 + random.below(scenario.virtualSeconds * 500)
  const correctionAt = deployAt + random.below(8000)
  const observe = (_: Troupe, { now, sleep }: ProgramContext): Promise<void> => {
    log.isFaulty = now() > deployAt && now() < correctionAt
    return sleep(100)
  }
  const judge = async (troupe: Troupe, context: ProgramContext): Promise<void> => {
    log.isFaulty = false
    const end = context.now() + TIMERS_MS
    await auditMoney(log, { troupe, context }, end)
    if (!clocksLie(scenario)) await auditStatements(log, { troupe, context }, end)
  }
  const entities = [teller, relay, account, log.statement, log.board]
  const programs = [auditor(log, judge, observe), ...Array.from({ length: HOSTS }, (_, at) => host(at, log))]
  return {
    programs: programs.map((program) => ({ ...program, entities })),
    needsAll: true,
    isDone: () => log.isAudited,
    judge: () => log.faults,
    history: log.transfers,
  }
}

interface Place {
  readonly troupe: Troupe
  readonly context: ProgramContext
}

/** A board that one program changes, and the texts that it must have. */
interface OwnBoard {
  readonly id: string
  texts: readonly string[]
}

function host(number: number, log: Log): Program {
  let board: OwnBoard | undefined
  return producer(`host-${number}`, {
    working: log.working,
    pauseMs: PAUSE_MS,
    async make(context, count, troupe) {
      const name = `${context.name}:${count}`
      const choice = context.random.next()
      const id = STATEMENTS.find((each) => !log.begun.has(each))
      if (count === 0) board = undefined
      if (id !== undefined && choice < 0.5) {
        const made = await attempt(troupe.entity(log.statement, id).with(CALL).begin(), 'DATA_DAMAGED')
        if (made.outcome === 'ok') log.begun.add(id)
      } else if (choice < 0.8) await transfer(log, { troupe, context }, name)
      else board = await pin(log, { troupe, context }, board ?? { id: name, texts: [] }, name)
    },
  })
}

async function transfer({ transfers, confirmed }: Log, { troupe, context }: Place, name: string): Promise<void> {
  const { random } = context
  const one = (ids: readonly string[]): string => ids[random.below(ids.length)] ?? ''
  const failures = random.next() < 0.7 ? undefined : random.below(ATTEMPTS + 1)
  const made: Transfer = { name, sum: 1 + random.below(100), to: [one(ACCOUNTS), one(ACCOUNTS)], failures }
  transfers.push(made)
  const payer = troupe.entity(teller, one(TELLERS)).with(CALL)
  const { outcome } = await attempt(failures === undefined ? payer.pay(made) : payer.order(made))
  if (outcome === 'ok') confirmed.add(name)
}

/** Pins a note, changes the application's object, and reads the board. Returns undefined if its texts are unknown. */
async function pin(log: Log, { troupe, context }: Place, own: OwnBoard, text: string): Promise<OwnBoard | undefined> {
  const isNew = context.random.next() < 0.3
  const board = troupe.entity(log.board, own.id).with(CALL)
  if ((await attempt(board.pin(text, isNew))).outcome !== 'ok') return undefined
  own.texts = isNew ? [text] : [...own.texts, text]
  // A run puts its note into the state and returns in one turn, so each note here belongs to a run that has ended.
  for (const note of log.notes.splice(0))
    if (!Reflect.set(note, 'text', 'changed')) log.faults.push(`the application's note ${note.text} is frozen`)
  const read = await attempt(board.texts())
  if (read.outcome === 'ok' && read.value.join() !== own.texts.join())
    log.faults.push(`board ${own.id} has [${read.value.join()}] instead of [${own.texts.join()}]`)
  return own
}

/** Waits until no transfer has a timer that may still fire, and checks the books. */
async function auditMoney(log: Log, place: Place, end: Millis): Promise<void> {
  const { transfers, confirmed, faults } = log
  const { troupe, context } = place
  let broken: readonly string[] = ['the entities do not answer']
  for (; broken.length > 0 && context.now() < end; await context.sleep(500)) {
    const payers = await attempt(Promise.all(TELLERS.map((id) => troupe.entity(teller, id).with(CALL).book())))
    const payees = await attempt(Promise.all(ACCOUNTS.map((id) => troupe.entity(account, id).with(CALL).book())))
    if (payers.outcome !== 'ok' || payees.outcome !== 'ok') continue
    broken = [
      ...checkBank({ transfers, confirmed, payers: payers.value, payees: payees.value }),
      ...unfinishedTimers(log, payers.value),
    ]
  }
  faults.push(...broken)
}

/** Each confirmed timer ends once: with its handler, or with the hook. */
function unfinishedTimers({ transfers, confirmed }: Log, tellers: readonly Teller[]): readonly string[] {
  const ends = tellers.flatMap(({ delivered, failed }) => [...delivered, ...failed])
  return transfers.flatMap(({ name, failures }) => {
    const count = ends.filter((ended) => ended === name).length
    const isMissing = count === 0 && failures !== undefined && confirmed.has(name)
    return count > 1 || isMissing ? [`the timer of transfer ${name} has ended ${count} times`] : []
  })
}

/** Checks that each cron timer still fires. */
async function auditStatements({ begun, statement, faults }: Log, place: Place, end: Millis): Promise<void> {
  const { troupe, context } = place
  for (const id of begun) {
    const counts = new Set<number>()
    for (
      const last = Math.max(end, context.now() + 5000);
      counts.size < 2 && context.now() < last;
      await context.sleep(500)
    ) {
      const read = await attempt(troupe.entity(statement, id).with(CALL).count(), 'DATA_DAMAGED')
      if (read.outcome === 'ok') counts.add(read.value)
    }
    if (counts.size < 2) faults.push(`the cron timer of statement ${id} has stopped`)
  }
}
