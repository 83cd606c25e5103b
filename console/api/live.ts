/**
 * Keeps answers of the HTTP API up to date. One stream brings all answers that the page shows. While the stream is
 * silent, for example because a proxy holds it back, the page asks for the answers again and again.
 *
 * An answer that is not current stays on the page only while `isLost`, `outages` or `delays` says so.
 */

import { type Signal, signal } from '@preact/signals'
import { useEffect, useRef } from 'preact/hooks'
import type { LiveEvent } from '../../src/tool/server/schema/answer/table.ts'
import { subjectOf } from '../address.ts'
import { type Roster, roster, useEntry } from '../roster.ts'
import { readEvents } from './events.ts'
import { ApiError, errorOf, noAnswer, refuse, send } from './request.ts'
import { onSignOut, refusal, token } from './token.ts'

export interface Live<Answer> {
  readonly answer?: Answer
  /** The reason why there is no answer, or no newer one. */
  readonly error?: ApiError
  /** Whether the answer dates from an earlier visit, or from before a change. */
  readonly isKept?: boolean
}

interface Watched {
  readonly live: Signal<Live<unknown>>
  users: number
  /** Ends the poll that is under way. */
  poll?: AbortController | undefined
}

/**
 * How long a stream may be silent. The server sends something at least every 3 s, so a stream that is silent for longer
 * is broken or held back by a proxy.
 */
const SILENCE_MS = 6_000
/** How long a new stream may take before the page also polls. */
const FIRST_MS = 1_500
const POLL_MS = 2_000
/** The server gives up after 10 s, and then answers with the reason. */
const POLL_TIMEOUT_MS = 12_000
/**
 * How often a hidden page asks for its answers. It holds no connection: a browser opens only six to a host, for all its
 * tabs.
 */
const HIDDEN_POLL_MS = 10_000
const RETRY_MS = [1_000, 5_000, 15_000, 60_000] as const
/** How long a stream must last to count as working. */
const PROVEN_MS = 30_000
const KEPT_ANSWERS = 16
/** After these errors the former answer is wrong, or not for this user. After all others it is only old. */
const FINAL = ['NOT_FOUND', 'FORBIDDEN', 'UNAUTHENTICATED', 'INVALID_ARGUMENT', 'CONVERTED', 'MIGRATED']

/** When the page last knew that its data is current, by `Date.now()`; 0 before the first answer. */
export const freshAt = signal(0)
/** Whether the server sends answers over the stream now. */
export const isStreaming = signal(false)
/** Whether the node that has served the page does not answer. */
export const isLost = signal(false)
/** The errors that keep shown answers from being renewed. */
export const outages: Roster = roster()
/** Has a word for each shown answer that waits for its successor. */
export const delays: Roster = roster()

const watched = new Map<string, Watched>()
let stream = new AbortController()
let openedAt = 0
let heardAt = 0
let polledAt = 0
/** When to open the stream again; Infinity while there is a stream, or none is wanted. */
let retryAt = Number.POSITIVE_INFINITY
let failures = 0
let isChanging = false

/**
 * Returns the present answer of a `GET` route, whose address is relative to `/api/`. After a change of `get`, the
 * former answer stays until the new one has come, unless it is about another thing, state or partition.
 */
export function useLive<Answer>(get: string | undefined): Live<Answer> & { readonly isFormer: boolean } {
  const former = useRef<Live<unknown>>({})
  const formerSubject = useRef('')
  const query = new URLSearchParams(get?.split(/\?(.*)/s)[1])
  const subject = `${subjectOf(query)} ${query.get('state')} ${query.get('partition')}`
  if (subject !== formerSubject.current) former.current = {}
  formerSubject.current = subject
  const live = get === undefined ? undefined : watch(get).live.value
  useEffect(() => (get === undefined ? undefined : use(get)), [get])
  const isThere = live?.answer !== undefined || live?.error !== undefined
  if (isThere) former.current = live
  const shown = get === undefined ? {} : (former.current as Live<Answer>)
  const { answer, error, isKept } = shown
  const hasAnswer = answer !== undefined
  useEntry(outages, hasAnswer && error !== undefined && error.code !== 'NO_ANSWER' && `${error.code} ${error.message}`)
  useEntry(delays, hasAnswer && (isThere ? isKept && 'Updating…' : 'Searching…'))
  return { ...shown, isFormer: !isThere }
}

/** Asks for an answer at once, because the page has changed its subject. */
export function renew(get: string): void {
  const entry = watch(get)
  keep(entry)
  restart()
  void poll(get, entry)
}

function keep(entry: Watched): void {
  entry.poll?.abort()
  entry.poll = undefined
  const { answer } = entry.live.peek()
  entry.live.value = answer === undefined ? {} : { answer, isKept: true }
}

function watch(get: string): Watched {
  const known = watched.get(get)
  if (known !== undefined) return known
  const created = { live: signal<Live<unknown>>({}), users: 0 }
  watched.set(get, created)
  return created
}

function use(get: string): () => void {
  const entry = watch(get)
  entry.users += 1
  // Keep the newest answer last, so that the oldest unused answers are forgotten first.
  watched.delete(get)
  watched.set(get, entry)
  restartSoon()
  return () => {
    entry.users -= 1
    if (entry.users === 0) keep(entry)
    restartSoon()
  }
}

/**
 * Restarts the stream soon: a change of the page can begin and end the use of several answers, and one new stream
 * serves them all.
 */
function restartSoon(): void {
  if (isChanging) return
  isChanging = true
  setTimeout(() => {
    isChanging = false
    forgetUnused()
    restart()
  })
}

function forgetUnused(): void {
  const unused = [...watched].filter(([, { users }]) => users === 0)
  for (const [get] of unused.slice(0, Math.max(0, unused.length - KEPT_ANSWERS))) watched.delete(get)
}

function wanted(): string[] {
  return [...watched].filter(([, { users }]) => users > 0).map(([get]) => get)
}

function restart(): void {
  stream.abort()
  retryAt = Number.POSITIVE_INFINITY
  if (canAsk() && !document.hidden && wanted().length > 0) void follow()
}

function canAsk(): boolean {
  return refusal.peek() === undefined && token.peek() !== undefined
}

async function follow(): Promise<void> {
  stream = new AbortController()
  const { signal } = stream
  openedAt = Date.now()
  heardAt = openedAt
  retryAt = Number.POSITIVE_INFINITY
  const heard = (): void => {
    heardAt = Date.now()
    noteAnswer()
    isStreaming.value = true
    if (heardAt - openedAt > PROVEN_MS) failures = 0
  }
  try {
    const gets = new URLSearchParams(wanted().map((get) => ['get', get]))
    const response = await send('GET', `live?${gets}`, { signal })
    for await (const event of readEvents(response, heard)) {
      if (signal.aborted) break
      const { get, answer } = event as LiveEvent
      // The answer about a run has a member `error` too, among others.
      const isFailure = Object.keys(answer ?? {}).join() === 'error'
      accept(watched.get(get), isFailure ? { error: errorOf(answer) } : { answer })
    }
  } catch {
    // Ignore the error here, because polling shows it if it lasts.
  }
  if (!signal.aborted) lose()
}

function lose(): void {
  stream.abort()
  isStreaming.value = false
  retryAt = Date.now() + (RETRY_MS[failures] ?? 0)
  failures = Math.min(failures + 1, RETRY_MS.length - 1)
}

function noteAnswer(): void {
  freshAt.value = Date.now()
  isLost.value = false
}

function accept(entry: Watched | undefined, { answer, error }: Live<unknown>): void {
  if (entry === undefined) return
  // Ask for a new token if the token has expired while the stream was open.
  if (error?.code === 'UNAUTHENTICATED') refuse(error)
  else if (error === undefined) entry.live.value = { answer }
  else entry.live.value = FINAL.includes(error.code) ? { error } : { answer: entry.live.peek().answer, error }
}

async function poll(get: string, entry: Watched): Promise<void> {
  const own = new AbortController()
  entry.poll = own
  const began = Date.now()
  const timer = setTimeout(() => own.abort(), POLL_TIMEOUT_MS)
  const result: Live<unknown> = await send('GET', get, { signal: own.signal })
    .then(async (response) => ({ answer: await response.json() }))
    .catch((cause: unknown) => ({ error: cause instanceof ApiError ? cause : noAnswer() }))
  clearTimeout(timer)
  if (entry.poll !== own) return
  entry.poll = undefined
  if (result.error?.code !== 'NO_ANSWER') noteAnswer()
  else if (freshAt.peek() <= began) isLost.value = true
  accept(entry, result)
}

function tick(): void {
  if (!canAsk()) return
  const now = Date.now()
  if (now >= retryAt) void follow()
  else if (retryAt === Number.POSITIVE_INFINITY && !document.hidden && now - heardAt > SILENCE_MS) lose()
  const isServed = isStreaming.peek() && !document.hidden
  if (isServed || (now - openedAt < FIRST_MS && !isLost.peek())) return
  if (now - polledAt < (document.hidden ? HIDDEN_POLL_MS : POLL_MS)) return
  const asked = [...watched].filter(([, { users }]) => users > 0)
  // A node that hangs leaves all requests open.
  const isSilent = asked.length > 0 && asked.every(([, entry]) => entry.poll !== undefined)
  if (isSilent && freshAt.peek() > 0 && now - freshAt.peek() > SILENCE_MS) isLost.value = true
  polledAt = now
  for (const [get, entry] of asked) if (entry.poll === undefined) void poll(get, entry)
}

setInterval(tick, 500)
document.addEventListener('visibilitychange', restartSoon)
onSignOut(() => {
  stream.abort()
  for (const entry of watched.values()) keep(entry)
  watched.clear()
  freshAt.value = 0
  isLost.value = false
  isStreaming.value = false
  failures = 0
  restartSoon()
})
