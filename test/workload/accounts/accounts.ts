/**
 * The `accounts` workload: programs move money between accounts in different shards, in maps of every sharding. Others
 * read all accounts at once, or read and write single keys. Handlers change keys in other shards, and an operator moves
 * keys and makes backups. Programs are also killed and suspended while they commit.
 */

import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import { pick } from '../../../src/base/random.ts'
import type { Millis } from '../../../src/base/time.ts'
import { BackupEncoder, TITLE } from '../../../src/native/client/backup/format.ts'
import type { Program, ProgramContext } from '../../../src/testing/simulation/cluster/program.ts'
import { PROGRAM_FAULTS, type Scenario } from '../../../src/testing/simulation/world/scenario.ts'
import { type AccountEvent, checkAccounts } from '../check/accounts.ts'
import { Mover, OWNERS } from '../strong-maps.ts'
import {
  attempt,
  auditor,
  producer,
  type SavedBackup,
  untilEmpty,
  type Workload,
  type WorkloadPorts,
} from '../workload.ts'
import { type Audit, accountsOf, auditBooks, MAPS, notesOf, ORDERS } from './books.ts'
import { Teller, type TellerPorts } from './teller.ts'

const TELLERS = 4
const CALL_MS: Millis = 5000
const BOOK_MS: Millis = 6000
const MOVE_EVERY_MS: Millis = 1500
const BACKUP_EVERY_MS: Millis = 8000
/** The longest time for which a transaction may block a key while the nodes work, whatever happens to its program. */
const BLOCKED_MS: Millis = 6000
/** How long the last messages may be on their way between shards. */
const DELIVERY_MS: Millis = 20_000
/** The share of commits during which the program is killed or suspended, if the scenario has these faults. */
const INTERRUPTED = 0.08
const LONGEST_ABSENCE_MS = { kill: 1000, stall: 2 * BLOCKED_MS } as const

interface Log {
  readonly scenario: Scenario
  readonly events: AccountEvent[]
  readonly broken: string[]
  readonly working: Set<string>
  readonly backups: SavedBackup[]
  isAudited: boolean
}

export function accountsWorkload({ cluster, scenario, random, coverage }: WorkloadPorts): Workload {
  const log: Log = { scenario, events: [], broken: [], working: new Set(), backups: [], isAudited: false }
  const pauseMs = pick(random, [40, 100, 300])
  const chosen = random.below(1000)
  const mover = new Mover(MAPS, cluster.nodes)
  const move = async (context: ProgramContext, _: number, troupe: Troupe): Promise<void> => {
    const state = await mover.move(troupe, context.random)
    if (state !== undefined) coverage.reached(state)
  }
  const { working } = log
  return {
    programs: [
      auditor(
        log,
        (troupe, context) => audit(troupe, context, log),
        (troupe, context) => probe(troupe, context, log),
      ),
      ...Array.from({ length: TELLERS }, (_, at) => programOf(`teller-${at}`, pauseMs, log)),
      producer('operator', { working, pauseMs: MOVE_EVERY_MS, make: move }),
      producer('archivist', { working, pauseMs: BACKUP_EVERY_MS, make: (context) => save(context, log) }),
    ],
    needsAll: true,
    isDone: () => log.isAudited,
    judge: () => [...log.broken, ...checkAccounts(log.events)],
    backups: () => log.backups.filter((_, at, { length }) => at === chosen % length),
    history: log.events,
  }
}

function programOf(name: string, pauseMs: Millis, log: Log): Program {
  const { faults, network, syncMs } = log.scenario
  const kinds = PROGRAM_FAULTS.filter((kind) => faults.includes(kind))
  // Both phases of a commit take about this long.
  const commitMs = 10 * network.delayMs[1] + 3 * syncMs[1]
  return {
    name,
    async run(troupe, context) {
      const { random, closing, ending, sleep, interrupt } = context
      const onCommit = (): void => {
        if (kinds.length === 0 || random.next() >= INTERRUPTED) return
        const kind = pick(random, kinds)
        interrupt(kind, random.next() * commitMs, random.next() ** 3 * LONGEST_ABSENCE_MS[kind])
      }
      const teller = new Teller({ ...portsOf(troupe, context, log), timeout: CALL_MS, onCommit })
      const worker = teller.work(ending)
      log.working.add(name)
      while (!closing.aborted) {
        await teller.act()
        await sleep(-pauseMs * Math.log(1 - random.next()))
      }
      log.working.delete(name)
      await worker.ended
    },
  }
}

function portsOf(troupe: Troupe, { name, random, now }: ProgramContext, { events }: Log): Omit<TellerPorts, 'timeout'> {
  const record = (event: AccountEvent): void => void events.push(event)
  return { troupe, name, random, now, record, book: () => Math.floor(now() / BOOK_MS) }
}

/** Creates a teller whose calls wait as long as a key may be blocked. */
function waitingTellerOf(troupe: Troupe, context: ProgramContext, log: Log): Teller {
  const name = `${context.name}@${log.events.length}`
  return new Teller({ ...portsOf(troupe, context, log), name, timeout: BLOCKED_MS })
}

/** Reads an account and writes a note. Both calls must succeed if only programs have faults. */
async function probe(troupe: Troupe, context: ProgramContext, log: Log): Promise<void> {
  const { random, now, sleep } = context
  await sleep(random.below(1000))
  const book = Math.floor(now() / BOOK_MS)
  const isCalm = book > 0 && log.scenario.faults.every((fault) => fault === 'kill' || fault === 'stall')
  const [teller, account, note] = [
    waitingTellerOf(troupe, context, log),
    pick(random, accountsOf(book)),
    pick(random, notesOf(book)),
  ]
  const [isRead, isWritten] = await Promise.all([teller.get(account), teller.set(note)])
  if (isCalm && !(isRead && isWritten))
    log.broken.push(`${(isRead ? note : account).name} was blocked until ${Math.round(now())} ms`)
}

/** Checks after the faults that no key is blocked, reads every key, and compares the accounts with the journal. */
async function audit(troupe: Troupe, context: ProgramContext, log: Log): Promise<void> {
  const { now, sleep } = context
  const books = Array.from({ length: Math.floor(now() / BOOK_MS) + 1 }, (_, book) => book)
  while (!(await isServed(troupe))) await sleep(200)
  await untilEmpty(context, () => troupe.queue(ORDERS).stats({ timeout: CALL_MS }))
  const teller = waitingTellerOf(troupe, context, log)
  const places = books.flatMap((book) => [...accountsOf(book), ...notesOf(book)])
  const written = await Promise.all(places.map((place) => teller.update(place)))
  for (const { name } of places.filter((_, at) => !written[at]))
    log.broken.push(`${name} is blocked ${BLOCKED_MS / 1000} s after all shards have answered again`)
  for (const book of books) while (!(await teller.total(book))) await sleep(200)
  const { ids, broken } = await settledAudit(troupe, context)
  log.broken.push(...broken)
  log.events.push({ type: 'journal', ids })
  for (const id of ids) log.events.push({ type: 'end', id, at: now(), outcome: 'ok' })
}

/** Whether each shard accepts a write of a key that no transaction uses. */
async function isServed(troupe: Troupe): Promise<boolean> {
  const keys = OWNERS.flatMap((owner) => ['a', 'b', 'c', 'd', 'e'].map((name) => `${owner}/${name}`))
  const writes = MAPS.map((map) => attempt(troupe.map(map).deleteMany(keys, { timeout: CALL_MS })))
  return (await Promise.all(writes)).every(({ outcome }) => outcome === 'ok')
}

/** Audits the books until they are right, or until every message must have arrived. */
async function settledAudit(troupe: Troupe, { now, sleep }: ProgramContext): Promise<Audit> {
  const deadline = now() + DELIVERY_MS
  for (;;) {
    await sleep(1000)
    const found = await attempt(auditBooks(troupe))
    if (found.outcome === 'ok' && (found.value.broken.length === 0 || now() > deadline)) return found.value
  }
}

/** Makes a backup. It must have every acknowledged transfer, and each transfer whole. */
async function save({ driver, random, sleep }: ProgramContext, { events, backups }: Log): Promise<void> {
  await sleep(random.below(BACKUP_EVERY_MS / 2))
  const emitters = new Set(events.flatMap((event) => (event.type === 'call' && event.emits ? [event.id] : [])))
  const before = events.flatMap((event) => (event.type === 'end' && event.outcome === 'ok' ? [event.id] : []))
  const encoder = new BackupEncoder()
  const bytes = [TITLE]
  const read = async (): Promise<void> => {
    for await (const block of driver.backups.blocks({ timeout: CALL_MS })) bytes.push(encoder.encode(block))
  }
  if ((await attempt(read())).outcome !== 'ok') return
  const judge = async (troupe: Troupe): Promise<readonly string[]> => {
    const { ids, broken } = await auditBooks(troupe)
    const saved = new Set(ids)
    const lost = before.filter((id) => emitters.has(id) && !saved.has(id))
    return [...broken, ...lost.map((id) => `${id} is missing, which was acknowledged before the backup`)]
  }
  backups.push({ bytes, judge })
}
