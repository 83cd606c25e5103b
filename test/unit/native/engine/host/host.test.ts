import { expect, onTestFinished, test } from 'vitest'
import type { NodeId } from '../../../../../src/base/identity.ts'
import { Host, type Hosted } from '../../../../../src/native/engine/host/host.ts'
import type { Core, Ready, Written } from '../../../../../src/native/engine/protocol/core.ts'
import { EventQueue } from '../../../../../src/testing/simulation/world/event-queue.ts'

type Told = Ready<string, string, string, string>

const NOTHING: Told = { messages: [], writes: [], messagesAfterPersist: [], outputs: [], events: [] }
const PEER = 'peer' as NodeId

/** A replica that returns prepared `Ready`s and records what the host does with them. */
class Replica implements Hosted<string, string, string, string, string> {
  readonly #told: Told[] = []
  readonly #journal: string[]
  isBehind = false
  isFarBehind = false
  isAwaited: boolean
  /** Whether the replica has something to do when the disk confirms a write. */
  hasNews = false
  turns = 0

  constructor(journal: string[], isAwaited: boolean) {
    this.#journal = journal
    this.isAwaited = isAwaited
  }

  readonly core: Core<string, string, string, string, string> = {
    receive: () => {},
    submit: () => {},
    wake: () => true,
    persisted: () => this.hasNews,
    wakeAt: Number.POSITIVE_INFINITY,
    takeReady: () => this.#told.shift(),
  }

  tell(told: Partial<Told>): void {
    this.#told.push({ ...NOTHING, ...told })
  }

  persisted(): boolean {
    return this.hasNews
  }

  prepare(): void {
    this.turns++
  }

  send(_: NodeId, message: string): void {
    this.#journal.push(`send ${message}`)
  }

  stage(write: string): void {
    this.#journal.push(`stage ${write}`)
  }

  perform(output: string): void {
    this.#journal.push(`perform ${output}`)
    this.isBehind = true
  }

  observe(): void {}

  written(): Written {
    return { index: 1, term: 1, currentTerm: 1 }
  }

  execute(): void {
    this.#journal.push(`execute ${this.isAwaited ? 'awaited' : 'unawaited'}`)
    this.isBehind = false
  }
}

/** @param expected the errors with which the host stops its node */
function setUp(...expected: readonly Error[]) {
  const journal: string[] = []
  const failures: unknown[] = []
  const time = new EventQueue()
  let confirm: (() => void) | undefined
  const log = {
    isDirty: false,
    isInline: true,
    commit(done: (error: Error | undefined) => void) {
      journal.push('sync')
      this.isDirty = false
      if (this.isInline) done(undefined)
      else confirm = () => done(undefined)
    },
  }
  const host = new Host<string, string, string, string, string>({
    clock: time,
    scheduler: time,
    log,
    flush: () => journal.push('flush'),
    fatal: (error) => failures.push(error),
  })
  const add = (isAwaited: boolean) => {
    const replica = new Replica(journal, isAwaited)
    const touch = host.add(replica)
    return { replica, touch }
  }
  const run = (forMs: number) => {
    const until = time.now() + forMs
    while (time.step(until));
  }
  onTestFinished(() => expect(failures).toEqual(expected))
  return { journal, log, host, failures, add, run, confirm: () => confirm?.() }
}

test('in each turn of the event loop, a node first sends messages, then syncs the log, then sends the messages that waited for the sync', () => {
  const { journal, log, add, run } = setUp()
  const { replica, touch } = add(true)
  run(1)
  journal.length = 0
  const acknowledgement = { to: PEER, message: 'acknowledgement' }
  replica.tell({ messages: [{ to: PEER, message: 'entries' }], writes: ['entry'], outputs: ['commit'] })
  replica.tell({ messagesAfterPersist: [acknowledgement] })
  log.isDirty = true
  touch()
  run(1)
  expect(journal).toEqual([
    'send entries',
    'stage entry',
    'perform commit',
    'flush',
    'execute awaited',
    'flush',
    'sync',
    'send acknowledgement',
    'flush',
  ])
})

test('a replica can hold back messages, such as acknowledgements, until the disk has confirmed a write', () => {
  const { journal, log, add, run, confirm } = setUp()
  const { replica, touch } = add(false)
  run(1)
  log.isInline = false
  log.isDirty = true
  replica.tell({ writes: ['entry'], messagesAfterPersist: [{ to: PEER, message: 'acknowledgement' }] })
  touch()
  run(1)
  expect(journal.at(-1)).toBe('sync')
  confirm()
  expect(journal.slice(-2)).toEqual(['send acknowledgement', 'flush'])
})

/** Lets replicas fall behind, and returns how many of them each of the next six rounds of 25 ms executes. */
function lazyRounds(count: number): number[] {
  const { journal, add, run } = setUp()
  const replicas = Array.from({ length: count }, () => add(false))
  run(1)
  for (const { replica, touch } of replicas) {
    replica.tell({ outputs: ['commit'] })
    touch()
  }
  run(1)
  expect(journal).not.toContain('execute unawaited')
  return Array.from({ length: 6 }, () => {
    journal.length = 0
    run(25)
    return journal.filter((line) => line === 'execute unawaited').length
  })
}

test('replicas take turns in executing log entries that no caller waits for, and all are done within 100 ms', () => {
  expect(lazyRounds(1)).toEqual([1, 0, 0, 0, 0, 0])
  expect(lazyRounds(20)).toEqual([5, 4, 3, 8, 0, 0])
})

test('a replica with many log entries that no caller waits for executes them at once', () => {
  const { journal, add, run } = setUp()
  const { replica, touch } = add(false)
  replica.isFarBehind = true
  replica.tell({ outputs: ['commit'] })
  touch()
  run(1)
  expect(journal).toContain('execute unawaited')
})

test('the end of a sync costs no work for replicas that have nothing to do after it', () => {
  const { log, add, run } = setUp()
  const { replica, touch } = add(true)
  run(1)
  const turnsFor = (hasNews: boolean) => {
    const before = replica.turns
    replica.hasNews = hasNews
    replica.tell({ writes: ['entry'] })
    log.isDirty = true
    touch()
    run(1)
    return replica.turns - before
  }
  expect([turnsFor(false), turnsFor(true)]).toEqual([1, 2])
})

test('an idle log gets one marker, also after a write that no replica waits for', () => {
  const { journal, log, host, run } = setUp()
  log.isDirty = true
  host.schedule()
  run(1000)
  expect(journal.filter((step) => step === 'sync')).toHaveLength(2)
})

test('a task that waits for the log runs when everything that was in the log before it is on disk', () => {
  const { journal, log, host, run, confirm } = setUp()
  host.whenCommitted(() => journal.push('nothing to wait for'))
  log.isInline = false
  log.isDirty = true
  host.whenCommitted(() => journal.push('first'))
  run(1)
  host.whenCommitted(() => journal.push('second, of the same commit'))
  log.isDirty = true
  host.whenCommitted(() => journal.push('third, of the next commit'))
  confirm()
  run(1)
  confirm()
  expect(journal.filter((item) => item !== 'flush')).toEqual([
    'nothing to wait for',
    'sync',
    'first',
    'second, of the same commit',
    'sync',
    'third, of the next commit',
  ])
})

test('if a timer of a replica finds a broken invariant, the node stops, and the process of the application goes on', () => {
  const error = new Error('broken')
  const { add, run, failures } = setUp(error)
  const { replica, touch } = add(true)
  run(1)
  Object.assign(replica.core, {
    wakeAt: 5,
    wake: () => {
      throw error
    },
  })
  touch()
  run(10)
  expect(failures).toEqual([error])
})

test('if the end of a sync shows a broken invariant, the node stops, and the process of the application goes on', () => {
  const error = new Error('broken')
  const { journal, log, add, run, confirm } = setUp(error)
  log.isInline = false
  const { replica, touch } = add(true)
  replica.tell({ writes: ['entry'], messagesAfterPersist: [{ to: PEER, message: 'acknowledgement' }] })
  log.isDirty = true
  touch()
  run(1)
  replica.send = () => {
    throw error
  }
  confirm()
  touch()
  journal.length = 0
  run(1000)
  expect(journal).toEqual([])
})
