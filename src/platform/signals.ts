/** Shuts a process down in an orderly way when a signal asks it to end. */

import { performance } from 'node:perf_hooks'
import { setTimeout } from 'node:timers'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Troupe } from '../api/runtime/troupe.ts'
import { badArgument, checkFunction } from '../base/argument.ts'
import { checkedDuration, type Duration } from '../base/duration.ts'
import { DEFAULT_DRAIN_MS, LONGEST_TIMER_MS, type Millis } from '../base/time.ts'
import { processWide } from './system/process-wide.ts'
import { STOP_NOTICE_MS, signalCounter, stopOfProcess } from './system/stop.ts'

/** Options of `handleSignals`. */
export interface SignalOptions {
  /** The time for the whole shutdown; default `'25s'`, which fits the 30 s that supervisors usually allow. */
  readonly timeout?: Duration
  /**
   * How long health checks fail before `before` is called, so that load balancers send no more requests. Default
   * `'2s'`, or nothing if nobody has asked for the health within the last minute. At most a quarter of `timeout`.
   */
  readonly notice?: Duration
  /**
   * A function that is called after this notice, while the Troupe still takes calls, and awaited for at most half of
   * `timeout`: close a server here whose requests use the Troupe.
   */
  readonly before?: () => unknown
}

/** The extra time for closing the Troupe. After it, a process that hangs is ended. */
const CLOSE_MS: Millis = 5_000
/** After this time, the process tells its terminal why it has not ended. */
const NOTICE_MS: Millis = 3_000
/** The exit codes of signals: 128 plus the signal's number, as in shells. */
const EXIT_CODES = { SIGINT: 130, SIGTERM: 143, SIGBREAK: 149, shutdown: 143 } as const
type Ending = keyof typeof EXIT_CODES
const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGBREAK'] as const

/**
 * Shuts the process down in an orderly way. On `SIGTERM`, `SIGINT` (Ctrl-C), `SIGBREAK` (Windows) or pm2's message
 * `'shutdown'` health checks fail, workers take no more jobs, and the node hands over its votes. The process then calls
 * `before`, drains and closes the Troupe, and exits with code 0. Signals within a second count as one. A later one exits
 * at once, with 128 plus the signal's number. The code is 1 if closing hangs, if `before` fails, or if the node needs a
 * last backup and gets none. After several calls, the process exits when all their Troupes have closed. A Fastify application
 * with `troupePlugin` closes before its Troupe drains.
 *
 * @returns a function that removes the handlers
 *
 * @example
 * const troupe = await open()
 * handleSignals(troupe, { before: () => new Promise((done) => server.close(done)) })
 */
export function handleSignals(troupe: Pick<Troupe, 'retire' | 'drain'>, options: SignalOptions = {}): () => void {
  const { timeout = DEFAULT_DRAIN_MS, before = () => undefined, notice = STOP_NOTICE_MS } = options
  if (typeof troupe?.drain !== 'function') throw badArgument('troupe', 'the result of `await open()`', troupe)
  const timeoutMs = checkedDuration('timeout', timeout)
  checkFunction('before', before)
  const noticeMs = checkedDuration('notice', notice)
  const handlers = processWide('signals', () => new SignalHandlers())
  return handlers.add({
    timeout: timeoutMs,
    run: () => shutDown(troupe, { timeout: timeoutMs, before, notice: Math.min(noticeMs, timeoutMs / 4) }),
  })
}

/** Closes an application within a time. */
type CloseApplication = (timeout: Millis) => Promise<void>

/** Returns the applications that use a Troupe. A signal closes them before the Troupe drains. */
export function applicationsOf(troupe: object): Set<CloseApplication> {
  const all = processWide('applications', () => new WeakMap<object, Set<CloseApplication>>())
  return all.getOrInsert(troupe, new Set())
}

interface Shutdown {
  readonly timeout: Millis
  readonly run: () => Promise<void>
}

/** Listens for all Troupes of the process, which ends only when each of them has shut down. */
class SignalHandlers {
  readonly #shutdowns = new Set<Shutdown>()
  readonly #count = signalCounter()

  add(shutdown: Shutdown): () => void {
    if (this.#shutdowns.size === 0) this.#listen()
    this.#shutdowns.add(shutdown)
    return () => {
      if (!this.#shutdowns.delete(shutdown) || this.#shutdowns.size > 0) return
      for (const signal of SIGNALS) process.off(signal, this.#end)
      process.off('message', this.#received)
    }
  }

  #listen(): void {
    for (const signal of SIGNALS) process.on(signal, this.#end)
    if (process.channel === undefined) return
    process.on('message', this.#received)
    // Unreference the channel, because listening for messages must not keep the process alive.
    process.channel.unref()
  }

  readonly #received = (message: unknown): void => {
    if (message === 'shutdown') this.#end('shutdown')
  }

  readonly #end = (ending: Ending): void => {
    const signal = this.#count()
    if (signal === 'second') process.exit(EXIT_CODES[ending])
    if (signal === 'repeated') return
    const shutdowns = [...this.#shutdowns]
    const longest = Math.max(...shutdowns.map(({ timeout }) => timeout))
    setTimeout(() => process.exit(1), Math.min(longest + CLOSE_MS, LONGEST_TIMER_MS)).unref()
    const notice = `troupe: running work has up to ${Math.round(longest / 1000)} s to finish. Ctrl-C ends it now\n`
    if (process.stderr.isTTY) setTimeout(() => process.stderr.write(notice), NOTICE_MS).unref()
    void Promise.allSettled(shutdowns.map(({ run }) => run())).then((results) =>
      results.every(({ status }) => status === 'fulfilled') && !stopOfProcess().isUnsaved
        ? process.exit()
        : process.exit(1),
    )
  }
}

async function shutDown(
  troupe: Parameters<typeof handleSignals>[0],
  { timeout, before, notice }: Required<SignalOptions> & Readonly<Record<'timeout' | 'notice', Millis>>,
): Promise<void> {
  const end = performance.now() + timeout
  const left = (): Millis => Math.max(0, end - performance.now())
  await troupe.retire({ notice, timeout })
  try {
    await Promise.race([before(), sleep(Math.min(timeout / 2, LONGEST_TIMER_MS), undefined, { ref: false })])
  } finally {
    await closeAll(troupe, left)
  }
}

async function closeAll(troupe: Pick<Troupe, 'drain'>, left: () => Millis): Promise<void> {
  try {
    await Promise.all(Array.from(applicationsOf(troupe), (close) => close(left())))
  } finally {
    await troupe.drain({ timeout: left() })
  }
}
