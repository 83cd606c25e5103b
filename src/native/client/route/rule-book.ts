/** Tells every shard the rules of a queue or topic before anything is sent that relies on them. */

import type { ByteWriter } from '../../../base/binary/bytes.ts'
import { RecentNames } from '../../../base/collection/recent-names.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { DEFAULT_TIMEOUT_MS, type Millis, type TimePorts, type Timer } from '../../../base/time.ts'
import { onAbort } from '../../../call/aborts.ts'
import { atDeadline } from '../../../call/deadlines.ts'
import { isOutage, LONG_PAUSES, retry } from '../../../call/retry.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { keptRules } from '../../../contract/convention/retention.ts'
import { replacedRules } from '../../../contract/errors.ts'
import { differing, fieldsOf } from '../../format/command/command.ts'
import { TOPIC_IDLE_MICROS } from '../../format/command/topic.ts'
import type { Done } from './body.ts'
import { overloadedError } from './failure.ts'
import { Operation, type Verb } from './operation.ts'
import { ENDLESS, type Router } from './router.ts'

interface Rules {
  readonly omitted?: readonly string[]
}

interface Known {
  /** The object with the rules that the last call passed. Most calls pass the same one. */
  rules: Rules
  /** The body of the command that sets the rules, with the stored values of the omitted ones once they were read. */
  body: Uint8Array
  /** The given rules as text. */
  readonly signature: string
  /** Earlier rules of this name: an old definition that is still in use does not restore them. */
  readonly earlier: ReadonlySet<string>
  isDone: boolean
  /** When the rules must be sent again, because shards drop those of unused topics. */
  staleAt: Millis
  /** When `remind` sends the rules again. */
  remindsAt: Millis
  done: Promise<void>
  /** The calls that wait to be sent. Later calls must not overtake them. */
  waiting: number
  /** The error of the last attempt to send the rules. */
  failure: unknown
}

type Said = Pick<Known, 'rules' | 'body' | 'signature' | 'earlier'>

/** Earlier rules that are remembered for each name. Older definitions are sent again when they are used. */
const EARLIER_LIMIT = 16
/** The most calls that may wait for rules. The same limit applies to the calls that are under way. */
const WAITING_LIMIT = 65_536
/** Half of the time after which shards drop unused rules; see `TOPIC_IDLE_MICROS`. */
const FRESH_MS: Millis = TOPIC_IDLE_MICROS / 2000
/** How often `remind` sends the rules at most. */
const REMINDER_MS: Millis = 10_000
/** How long to wait for an answer. One that takes longer may be lost. */
const ATTEMPT_MS: Millis = 3000
/** How often a call that waits for a shard looks whether that is down. */
const LOOK_MS: Millis = 250
export const ATTEMPT: CallOptions = { timeout: ATTEMPT_MS }

/** The differences between the rules of queues and those of topics. */
export interface RuleKind<Given extends Rules> {
  readonly noun: 'queue' | 'topic'
  /** Replaces all earlier rules. Returns a bit for each of `fields` that was different. */
  readonly configure: Verb<Done>
  /** Sets the rules only where a shard has none. */
  readonly confirm: Verb<Done>
  readonly fields: readonly (keyof Given & string)[]
  /** Writes the body of these commands. */
  readonly encode: (writer: ByteWriter, name: string, rules: Given) => void
  /** The shard that gets the rules first, if the first definition fixes some of them for good. */
  readonly home?: (name: string) => number
  /**
   * Returns the rules of the shard, and rejects if the given ones conflict with them. All shards that are not down are
   * asked before one of them gets the rules.
   */
  readonly read: (shard: number, name: string, given: Given) => Promise<Given | undefined>
}

export class RuleBook<Given extends Rules> {
  readonly #router: Router
  readonly #kind: RuleKind<Given>
  /** The rules of a name that was forgotten here are sent again when they are used. */
  readonly #known = new RecentNames<Known>()
  /** The number of calls that wait to be sent, with their bodies in memory. */
  #waiting = 0

  constructor(router: Router, kind: RuleKind<Given>) {
    this.#router = router
    this.#kind = kind
  }

  /** Whether all shards have these rules, as far as this driver knows. */
  has(name: string, rules: object): boolean {
    const known = this.#known.get(name)
    return known?.rules === rules && known.isDone && known.waiting === 0 && this.#router.clock.now() < known.staleAt
  }

  /** Forgets the rules, which were deleted in the cluster: the next call sends them again. */
  forget(name: string): void {
    if (this.#known.get(name)?.isDone === true) this.#known.delete(name)
  }

  /** Sends the rules to shards that have none, because they may have been deleted. */
  renew(name: string): void {
    const known = this.#known.get(name)
    if (known?.isDone === true) this.#begin(name, known, this.#kind.confirm)
  }

  /**
   * Like `renew`, for the effects of a transaction, whose answer does not tell that the rules are missing. No call
   * waits for the reminder, and it is not repeated.
   */
  remind(name: string): void {
    const known = this.#known.get(name)
    const now = this.#router.clock.now()
    if (known === undefined || now < known.remindsAt) return
    known.remindsAt = now + REMINDER_MS
    const tell = (shard: number): Promise<Done> =>
      this.#router.submit(new Operation(this.#kind.confirm, { shard, value: known.body }), ATTEMPT)
    const tellAll = (): Promise<unknown> => Promise.all([...this.#router.shards.keys()].map(tell))
    const home = this.#kind.home?.(name)
    const told = home === undefined ? tellAll() : tell(home).then(tellAll)
    told.catch(() => undefined)
  }

  /**
   * Sends the rules to all shards. Callers share the work, which continues until it succeeds, but each waits only as
   * long as its own timeout.
   */
  async publish(name: string, rules: Given, options: CallOptions): Promise<void> {
    if (this.#waiting >= WAITING_LIMIT)
      throw overloadedError(`${WAITING_LIMIT} calls that wait for the options of their queue`)
    const entry = this.#entryOf(name, rules)
    const { clock } = this.#router
    const deadline = clock.now() + (options.timeout ?? DEFAULT_TIMEOUT_MS)
    this.#waiting++
    entry.waiting++
    try {
      await this.#router.whenReady(options)
      await waitFor(entry, this.#router, { ...options, timeout: Math.max(0, deadline - clock.now()) })
    } finally {
      this.#waiting--
      // Count this call as waiting until it was sent, which happens only after this function has returned.
      this.#router.scheduler.defer(() => {
        entry.waiting--
      })
    }
  }

  #entryOf(name: string, rules: Given): Known {
    if (this.#router.clock.now() >= (this.#known.get(name)?.staleAt ?? Number.POSITIVE_INFINITY)) this.renew(name)
    const known = this.#known.get(name)
    if (known?.rules === rules) return known
    const body = this.#bodyOf(name, rules)
    const signature = [body.join(), rules.omitted].join()
    const isSaid = known?.signature === signature || known?.earlier.has(signature) === true
    const given = { rules, body, signature, earlier: earlierOf(known) }
    const entry = known !== undefined && isSaid ? known : this.#begin(name, given, this.#kind.configure)
    entry.rules = rules
    return entry
  }

  #bodyOf(name: string, rules: Given): Uint8Array {
    return this.#router.bodies.write((writer) => this.#kind.encode(writer, name, rules)).slice()
  }

  #begin(name: string, { rules, body, signature, earlier }: Said, verb: Verb<Done>): Known {
    const isNews = {
      isDone: false,
      waiting: 0,
      staleAt: Number.POSITIVE_INFINITY,
      remindsAt: Number.POSITIVE_INFINITY,
      failure: undefined,
      done: Promise.resolve(),
    }
    const entry: Known = { rules, body, signature, earlier, ...isNews }
    entry.done = this.#publish(name, entry, verb)
    this.#known.set(name, entry)
    entry.done.then(
      () => {
        entry.isDone = true
        entry.staleAt = this.#router.clock.now() + FRESH_MS
        entry.remindsAt = this.#router.clock.now() + REMINDER_MS
      },
      () => {
        if (this.#known.get(name) === entry) this.#known.delete(name)
      },
    )
    return entry
  }

  /**
   * Omitted rules keep their stored values. So that these do not undo the rules that another process sets meanwhile, the
   * first attempt replaces no rules unless it has read different ones.
   */
  async #publish(name: string, entry: Known, wanted: Verb<Done>, isRepeat = false): Promise<void> {
    const { configure, confirm, fields } = this.#kind
    const given = entry.rules as Given
    const groups = await this.#router.whenReady(ENDLESS)
    const home = this.#kind.home?.(name)
    const keeps = wanted === configure && (given.omitted?.length ?? 0) > 0
    const stored = keeps || home !== undefined ? await this.#read(groups, name, entry) : []
    const rules = keptRules(given, ...stored)
    if (keeps || stored.length > 0) entry.body = this.#bodyOf(name, rules)
    const verb = keeps && !isRepeat && stored.every((each) => differing(each, rules, fields) === 0) ? confirm : wanted
    const tell = async (shard: number): Promise<number> => {
      const attempt = (): Promise<number> => this.#tell(shard, entry, verb)
      const told = attempt()
      const bits = await this.#unlessDown(shard, told)
      if (bits === undefined) told.catch(() => this.#insist(name, entry, attempt))
      return bits ?? 0
    }
    const atHome = home === undefined ? 0 : await (stored.length > 0 ? tell(home) : this.#tell(home, entry, verb))
    const others = [...groups.keys()].filter((shard) => shard !== home)
    const answers = await Promise.all(others.map(tell))
    const replaced = fieldsOf(
      [atHome, ...answers].reduce((all, bits) => all | bits),
      fields,
    )
    if (replaced.length === 0 || wanted !== configure) return
    if (verb !== wanted) return this.#publish(name, entry, wanted, true)
    const changed = replaced.filter((field) => given.omitted?.includes(field) !== true)
    if (changed.length > 0) this.#router.options.warn?.(replacedRules(`${this.#kind.noun} '${name}'`, rules, changed))
  }

  /** Repeats a refused request for which no call waits any more, until other rules replace these. */
  #insist(name: string, { signature }: Known, attempt: () => Promise<number>): void {
    const again = async (): Promise<number> => (this.#known.get(name)?.signature === signature ? attempt() : 0)
    retry(this.#router, { ...LONG_PAUSES, isTransient: isOutage }, undefined, again).catch(() => undefined)
  }

  /** Stops waiting for a shard that is down while others work. Its request goes on, so it gets the rules when it returns. */
  #unlessDown<Answer>(shard: number, answer: Promise<Answer>): Promise<Answer | undefined> {
    const router = this.#router
    return new Promise((resolve, reject) => {
      let timer: Timer | undefined
      const look = (): void => {
        if (router.isDown(shard) && !router.shards.every((each) => router.isDown(each))) resolve(undefined)
        else timer = router.scheduler.at(router.clock.now() + LOOK_MS, look)
      }
      look()
      void answer.then(resolve, reject).then(() => timer?.cancel())
    })
  }

  /** Asks the shards whether they would accept the rules. Returns the rules of those that have any. */
  async #read(shards: readonly number[], name: string, entry: Known): Promise<readonly Given[]> {
    const given = entry.rules as Given
    let isOver = false
    const answerOf = (shard: number): Promise<Given | undefined> =>
      persist(entry, async () => (isOver ? undefined : this.#kind.read(shard, name, given)))
    try {
      const answers = await Promise.all(shards.map((shard) => this.#unlessDown(shard, answerOf(shard))))
      return answers.filter((rules) => rules !== undefined)
    } finally {
      isOver = true
    }
  }

  /** Sends the rules to one shard. Repeating this is harmless. Returns which of them were different. */
  async #tell(shard: number, entry: Known, verb: Verb<Done>): Promise<number> {
    const tell = (): Promise<Done> => this.#router.submit(new Operation(verb, { shard, value: entry.body }), ATTEMPT)
    return (await persist(entry, tell)).revision
  }
}

/** Whether a request may be repeated without a pause. `OVERLOADED` comes at once, and tells the caller to slow down. */
export function isUnanswered(error: unknown): boolean {
  return isOutage(error) && !isTroupeError(error, 'OVERLOADED')
}

/** Repeats a request until it is answered, and notes the last failure for the calls that wait. */
async function persist<Answer>(entry: Known, attempt: () => Promise<Answer>): Promise<Answer> {
  for (;;) {
    try {
      return await attempt()
    } catch (error) {
      if (!isUnanswered(error)) throw error
      entry.failure = error
    }
  }
}

function earlierOf(known: Known | undefined): ReadonlySet<string> {
  return new Set(known === undefined ? [] : [...known.earlier, known.signature].slice(-EARLIER_LIMIT))
}

/** Waits for the rules, but no longer than the options allow. */
export async function waitFor(
  entry: Pick<Known, 'done' | 'failure'>,
  ports: TimePorts,
  { signal, timeout = DEFAULT_TIMEOUT_MS }: CallOptions,
): Promise<void> {
  signal?.throwIfAborted()
  const late = (): unknown =>
    isTroupeError(entry.failure, 'NO_QUORUM', 'UNREACHABLE')
      ? entry.failure
      : new TroupeError(
          'TIMEOUT',
          'the cluster did not confirm the settings of this queue or topic in time, so the call was not carried out: try again. ' +
            'If its nodes are still starting, let `open` wait for them with `waitForCluster`',
          {
            cause: entry.failure,
          },
        )
  let timer: Timer | undefined
  let leaveSignal: (() => void) | undefined
  try {
    // All calls take the same steps, with a signal or without, so that they go on in their order.
    await new Promise<void>((resolve, reject) => {
      timer = atDeadline(ports, ports.clock.now() + timeout, () => reject(late()))
      leaveSignal = signal && onAbort(signal, () => reject(signal.reason))
      entry.done.then(resolve, reject)
    })
  } finally {
    timer?.cancel()
    leaveSignal?.()
  }
}
