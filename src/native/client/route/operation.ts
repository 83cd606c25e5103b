/** An operation: one call of the driver, with its request, its present place, and the promise that it settles. */

import { type Transitions, transition } from '../../../base/assert.ts'
import type { ByteWriter } from '../../../base/binary/bytes.ts'
import type { SessionId } from '../../../base/identity.ts'
import type { Millis, Timer } from '../../../base/time.ts'
import type { DeadlineList, Expiring } from '../../../call/deadlines.ts'
import type { Place, Receipt } from '../../../contract/contract.ts'
import type { Measured } from '../../../telemetry/metric/call-meters.ts'
import type { TracedCall } from '../../../telemetry/span.ts'
import type { Lifetime } from '../../format/command/key.ts'
import { naming } from '../../format/command/predecessor.ts'
import { NO_SHARD } from '../../format/wire/request.ts'
import type { LaneEntry } from './lane.ts'
import type { ClientSession } from './session.ts'

/** How an operation is encoded and its answer decoded. Each kind has one constant object: no closures. */
export interface Verb<Answer> {
  /** The operation's number in requests, from `OPERATION`. */
  readonly operation: number
  /**
   * Whether the operation is a write, which happens at most once and can end as `OUTCOME_UNKNOWN`. Other operations may
   * be repeated.
   */
  readonly isWrite: boolean
  /** Whether a write must not be sent again, because no node would notice the second copy. */
  readonly isSentOnce?: true
  /** Whether the write takes effect after the program's earlier writes to its key; see `WriteOrder`. */
  readonly isOrdered?: true
  /** Whether such a write is a message for a queue, and so has another lane than a map of the same name. */
  readonly isForQueue?: true
  /** Whether the operation cancels a write whose outcome is unknown, and has its place in the order until it succeeds. */
  readonly isStandIn?: true
  /** Whether the operation releases something, such as a lease: it is then sent even while the driver closes. */
  readonly isRelease?: true
  /**
   * Whether the operation keeps a lease alive. It passes the limits of the driver, which other calls may have reached.
   */
  readonly isRenewal?: true
  /** Whether any node can answer the operation, which then belongs to no shard. */
  readonly isForAnyNode?: true
  /**
   * The read that takes the place of this one while no leader is known. A replica answers it only if a majority of its
   * group is out of reach.
   */
  readonly stale?: Verb<Answer>
  /** The read in whose place this one was sent; see `stale`. */
  readonly fresh?: Verb<Answer>
  encode(writer: ByteWriter, operation: Operation<Answer>): void
  /** Reads the answer from a view. Throws the error with which the call rejects, or {@link SendAgain}. */
  decode(bytes: Uint8Array, operation: Operation<Answer>): Answer
  /** The labels of the operation in metrics. Undefined if the operation is not a call of the application. */
  readonly measured?: Measured | undefined
}

/** Thrown by {@link Verb.decode} if this copy was certainly not executed, and the operation must be sent again. */
export class SendAgain {
  /** Whether the shard has dropped the session, so that the operation needs a new one. */
  readonly isExpired: boolean
  /** The first sequence number that a new session may have; 0 if the shard has not said. */
  readonly restart: number
  /** Why the operation has to wait, for the error after its timeout. */
  readonly delay: string | undefined

  constructor(isExpired: boolean, restart = 0, delay?: string) {
    this.delay = delay
    this.isExpired = isExpired
    this.restart = restart
  }
}

/**
 * Thrown by {@link Verb.decode} if another shard has the keys of the operation. An operation that names its shard is
 * rejected with this.
 */
export class Moved extends SendAgain {
  constructor() {
    super(false)
  }
}

/** Thrown by {@link Verb.decode} if the shard has refused a bundle, so that its calls must be sent one by one. */
export class Unbundled {}

/** Thrown by {@link Verb.decode} if a migration has refused the operation for good. The rest of the reply says why. */
export class Migrating {}

/** Thrown by {@link Verb.decode} if another transaction is in the way, so that this one must begin again. */
export class Busy {}

/** TypeScript compares methods bivariantly, so operations with different types of answers can share a table. */
interface Settler<Answer> {
  resolve(answer: Answer): void
}

/**
 * The most calls in a bundle. Larger ones would save little more, and keep a link from sending half of its calls early.
 */
export const BUNDLED_CALLS = 32

/** A call in a bundle; see `Bundler`. It is a class for the reason that `youngCopy` gives. */
export class Caller<Answer> {
  /** The token of the lease on which the call relies; 0 for none. */
  readonly token: number
  readonly resolve: Settler<Answer>['resolve']
  readonly reject: (error: unknown) => void

  constructor(token: number, resolve: (answer: Answer) => void, reject: (error: unknown) => void) {
    this.token = token
    this.resolve = resolve
    this.reject = reject
  }
}

/** The link over which an operation was sent; see `Link`. */
export interface Carrier {
  /** Called when the answer to this request is not needed any more. */
  forget(requestId: number): void
  /** Sends the request at once, and not at the end of the turn of the event loop. */
  flush(): void
}

/** A request that writes itself straight into a frame. */
export interface LazyRequest {
  /** About how many bytes the request has. */
  readonly length: number
  encode(writer: ByteWriter): void
  /** Called before the request is sent as the first of a pipeline; see decision 59. */
  lead(): void
  /** Joins the pipeline of an earlier request. Returns false if it is too late for that. */
  follow(earlier: LazyRequest | undefined): boolean
}

/** The parts of an operation that its verb reads. All have the same shape: unused parts keep their defaults. */
export interface Asked {
  /**
   * The map of the operation's key. If there is a `shard`, this may be the name of a queue or topic, which only metrics
   * read.
   */
  readonly map?: string
  readonly key?: string
  readonly value?: Uint8Array
  /** The request, if it is encoded only when it is sent. */
  readonly request?: LazyRequest
  readonly ifRevision?: number | undefined
  readonly lifetime?: Lifetime
  /** The token of the lease on which the operation relies. */
  readonly token?: number
  /** The greatest age for a local read in milliseconds; Infinity for any. */
  readonly maxAge?: Millis
  /** The shard, for an operation without a key. */
  readonly shard?: number
  /** The calls of a bundle. */
  readonly callers?: readonly Caller<unknown>[]
  /** How many calls of the application the operation stands for. Default: its callers, or one. */
  readonly calls?: number
  /** The same calls, if each has its own sequence and reply; see `ShardBundles`. */
  readonly parts?: readonly Operation<unknown>[]
}

/** The receipt of answers that do not come from a shard. */
export const NO_RECEIPT: Receipt = { guarantee: 'linearizable', shard: NO_SHARD, ageMs: 0, durability: 'memory' }

const NOTHING = new Uint8Array(0)

/**
 * The life cycle of an operation.
 *
 * - `new`: not admitted. The operation is being made, was refused, or is a part of a bundle.
 * - `ready`: the `SendQueue` is deciding on the next state. No operation stays ready until the next event.
 * - `behind`: waits for an earlier operation in one of its lanes, whose end parks it until the end of the turn.
 * - `parked`: waits in the set `parked` for a link, a leader, the topology or the end of the turn.
 * - `sent`: a copy is under way on `link`, whose table holds the operation as `requestId`.
 * - `paused`: waits for room in its queue, until the timer `pause` fires.
 * - `late`: has too little time left to be sent, and waits for its deadline.
 * - `ended`: has its answer or its error. This state is final.
 */
type OperationState = 'new' | 'ready' | 'behind' | 'parked' | 'sent' | 'paused' | 'late' | 'ended'

/** The way to the end leads through `ready`. An operation can be `behind` in several lanes. */
const NEXT: Transitions<OperationState> = {
  // The end of a session is sent without admission, because nobody waits for its answer.
  new: ['ready', 'sent'],
  ready: ['sent', 'ended', 'ready', 'behind', 'parked', 'paused', 'late'],
  behind: ['ready', 'behind', 'parked'],
  parked: ['ready'],
  sent: ['ready'],
  paused: ['ready'],
  late: ['ready'],
  ended: [],
}

/** An operation as its transitions see it. Other files can only read the fields that are `readonly`. */
type Changing = { -readonly [Field in keyof Operation<unknown>]: Operation<unknown>[Field] }

/** The simulation checks the invariants of each state: see `testing/simulation/check/operations.ts`. */
export class Operation<Answer> implements Expiring {
  /** Changes only between a read and the `stale` one in its place. */
  verb: Verb<Answer>
  readonly map: string
  readonly key: string
  /**
   * The argument of the operation, often encoded. The caller must not change it before the promise settles, because a
   * retry reads it again.
   */
  readonly value: Uint8Array
  readonly request: LazyRequest | undefined
  /** An estimate of the memory that the operation takes until it is answered. */
  readonly bytes: number
  readonly ifRevision: number | undefined
  readonly lifetime: Lifetime
  readonly token: number
  readonly maxAge: Millis
  readonly callers: readonly Caller<unknown>[] | undefined
  readonly calls: number
  readonly parts: readonly Operation<unknown>[] | undefined
  /** The shard of the operation. For an operation with a key, {@link NO_SHARD} until the topology is known. */
  shard: number
  /** Whether the caller relies on the shard, so that only the caller can choose another one. */
  readonly isBound: boolean
  /** The keys in whose lanes the operation stands, each once; see `WriteOrder`. */
  ordered: readonly string[] | undefined
  /** The keys that a transaction uses in its home. It stands in no lane, but its cancellation stands in theirs. */
  places: readonly Place[] | undefined
  /** The places of the operation in its lanes. */
  laneEntries: readonly LaneEntry<Operation<unknown>>[] | undefined
  /** The write that the last copy of this one has named as its predecessor. */
  predecessor: Operation<unknown> | undefined
  /** Whether a message keeps its place while its queue is full, and is sent again. */
  awaitsRoom = false
  receipt: Receipt = NO_RECEIPT
  /** Whether a node has answered that the shard has no leader. */
  isLeaderless = false
  /** Why a node could not answer yet. The operation is sent again. */
  delay: string | undefined
  /** How many times in a row a node named another one as the leader. */
  hops = 0

  readonly state: OperationState = 'new'
  /** The number of the call: later calls of the driver have higher ones. */
  readonly number: number = 0
  readonly link: Carrier | undefined
  readonly requestId: number = 0
  readonly parked: Set<Operation<unknown>> | undefined
  readonly pause: Timer | undefined
  /** How often the operation was paused. */
  readonly pauses: number = 0
  /** Whether the operation was sent before, and that copy may have been executed or still may be. */
  readonly isExposed: boolean = false
  /** The session of a write; undefined until the write is sent for the first time. */
  readonly source: ClientSession | undefined
  readonly session: SessionId = 0 as SessionId
  readonly sequence: number = 0
  readonly acknowledged: number = 0

  deadlineList: DeadlineList | undefined
  earlier: Expiring | undefined
  later: Expiring | undefined
  readonly timeout: Millis
  /** The part of the caller's timeout that a refused bundle has used up. */
  spent: Millis = 0
  deadline: Millis = 0
  /** When an operation without a deadline began. */
  readonly endlessSince: Millis

  signal: AbortSignal | undefined
  /** The trace of the call; undefined unless the call is traced. */
  trace: TracedCall | undefined
  resolve: Settler<Answer>['resolve'] = ignore
  reject: (error: unknown) => void = ignore

  constructor(verb: Verb<Answer>, asked: Asked) {
    this.verb = verb
    this.map = asked.map ?? ''
    this.key = asked.key ?? ''
    this.value = asked.value ?? NOTHING
    this.request = asked.request
    this.callers = asked.callers
    this.calls = asked.calls ?? asked.callers?.length ?? 1
    const names = this.map.length + this.key.length * 3
    this.parts = asked.parts
    this.bytes =
      this.parts?.reduce(addBytes, 0) ?? OPERATION_BYTES * this.calls + names + (this.request ?? this.value).length
    this.ifRevision = asked.ifRevision
    this.lifetime = asked.lifetime ?? 0
    this.token = asked.token ?? 0
    this.maxAge = asked.maxAge ?? -1
    this.shard = asked.shard ?? NO_SHARD
    this.isBound = this.shard !== NO_SHARD
    // With an initializer, V8 would box these numbers in all operations, once one operation has no deadline.
    this.timeout = 0
    this.endlessSince = 0
  }

  admit(this: Changing, number: number, timeout: Millis, now: Millis): void {
    enter(this, 'ready')
    this.number = number
    this.timeout = Math.ceil(timeout)
    if (timeout === Number.POSITIVE_INFINITY) this.endlessSince = now
  }

  hold(this: Changing): void {
    enter(this, 'behind')
  }

  park(this: Changing, queue: Set<Operation<unknown>>): void {
    enter(this, 'parked')
    this.parked = queue.add(this)
  }

  sleep(this: Changing, pause: Timer): void {
    enter(this, 'paused')
    this.pause = pause
    this.pauses++
  }

  giveUp(this: Changing): void {
    enter(this, 'late')
  }

  send(this: Changing, link: Carrier, requestId: number): void {
    enter(this, 'sent')
    this.link = link
    this.requestId = requestId
  }

  /**
   * From any waiting state back to `ready`. The answer to a copy that is under way is ignored.
   *
   * @param isExposed whether that copy may have been executed, or still may be
   */
  recall(this: Changing, isExposed = false): void {
    enter(this, 'ready')
    this.link?.forget(this.requestId)
    this.parked?.delete(this)
    this.pause?.cancel()
    this.link = this.parked = this.pause = undefined
    this.isExposed ||= isExposed
  }

  end(this: Changing): void {
    this.recall()
    enter(this, 'ended')
    this.predecessor = undefined
  }

  /** Gives a write the fields of its head: its session and sequence, unless it has them, and what it tells the shard. */
  identify(this: Changing, session: ClientSession): void {
    if (this.source === undefined) {
      this.source = session
      this.name(session.id, session.nextSequence(this.parts?.length))
    }
    this.acknowledged = session.acknowledged
    const { predecessor } = this
    if (predecessor !== undefined)
      this.acknowledged = naming(this, predecessor.sequence + (predecessor.parts?.length ?? 0), predecessor.awaitsRoom)
  }

  /** Sets the session and sequence of the request: those of this write, or of the one that it asks about. */
  name(this: Changing, session: SessionId, sequence: number): void {
    this.session = session
    this.sequence = sequence
  }

  /** Lets the next copy be a new write with a new sequence. No earlier copy may be able to run. */
  renew(this: Changing): void {
    this.source = undefined
    this.isExposed = false
  }

  /**
   * Gives a part of a bundle the fields that it would have if it had been sent alone.
   *
   * @param isExposed whether the part may still be executed, although the bundle has its answer
   */
  inherit(this: Changing, bundle: Operation<unknown>, position: number, isExposed = false): void {
    this.shard = bundle.shard
    this.receipt = bundle.receipt
    this.number = bundle.number + position
    this.source = bundle.source
    this.name(bundle.session, bundle.sequence + 1 + position)
    this.isExposed = bundle.isExposed || isExposed
    this.timeout = bundle.timeout
    this.deadline = bundle.deadline
    this.endlessSince = bundle.endlessSince
  }

  /** When the application made the call. */
  get startedAt(): Millis {
    return this.timeout === Number.POSITIVE_INFINITY ? this.endlessSince : this.deadline - this.timeout
  }

  /** Whether a copy of this write was sent, and may have had its effect. */
  get mayHaveHappened(): boolean {
    return this.verb.isWrite && (this.isExposed || this.link !== undefined)
  }

  /** The id by which a caller can ask for an unknown outcome. Applications may store it. */
  get id(): string {
    return `${this.shard + 1}.${this.session}.${this.sequence}`
  }
}

/** Bytes of the object, its promise and its places in tables; measured roughly. */
const OPERATION_BYTES = 256

/** The callback of one operation may end another one that the `SendQueue` is about to move. That one stays ended. */
function enter(operation: Changing, state: OperationState): void {
  if (operation.state !== 'ended') operation.state = transition(NEXT, operation.state, state, 'an operation')
}

function ignore(): void {}

function addBytes(sum: number, { bytes }: Operation<unknown>): number {
  return sum + bytes
}

/** Waits until the topology is known, and sends nothing. Resolves with the shards. */
export const READY: Verb<readonly number[]> = {
  operation: 0,
  isWrite: false,
  encode(): void {},
  decode: () => [],
}

/** Like {@link READY}, but also waits for the first range shard. */
export const RANGES_READY: Verb<readonly number[]> = { ...READY }

/** Calls `task` as soon as all these operations have ended, and their callers were told. */
export function afterAll(operations: readonly Operation<unknown>[], task: () => void): void {
  let left = operations.length
  if (left === 0) task()
  for (const operation of operations) {
    const earlier = { resolve: operation.resolve, reject: operation.reject }
    operation.resolve = (answer) => {
      earlier.resolve(answer)
      if (--left === 0) task()
    }
    operation.reject = (error) => {
      earlier.reject(error)
      if (--left === 0) task()
    }
  }
}

/** Sorts operations by the order of their calls, because an operation that was sent again has a newer request. */
export function inOrder(operations: Operation<unknown>[]): Operation<unknown>[] {
  return operations.sort((a, b) => a.number - b.number)
}

/** Empties a queue. Returns its operations in the order of their calls. */
export function takeAll(queue: Set<Operation<unknown>>): readonly Operation<unknown>[] {
  const all = inOrder([...queue])
  queue.clear()
  for (const operation of all) operation.recall()
  return all
}
