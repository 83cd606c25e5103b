/**
 * Keeps answers of the HTTP API up to date. One stream brings all answers that the page shows. While the stream is
 * silent, for example because a proxy holds it back, the page asks for the answers again and again.
 */

import { type Signal, signal } from '@preact/signals'
import { useEffect, useRef } from 'preact/hooks'
import type { LiveEvent } from '../../src/tool/server/schema/answer/table.ts'
import { subjectOf } from '../address.ts'
import { readEvents } from './events.ts'
import { ApiError, errorOf, send } from './request.ts'
import { isRefused, token } from './token.ts'

export interface Live<Answer> {
  readonly answer?: Answer
  /** The reason why there is no answer, or no newer one. */
  readonly error?: ApiError
}

interface Watched {
  readonly live: Signal<Live<unknown>>
  users: number
}

/**
 * How long a stream may be silent. The server sends something at least every 3 s, so a stream that is silent for longer
 * is broken or held back by a proxy.
 */
const SILENCE_MS = 6_000
/** How long a new stream may take before the page also polls. */
const FIRST_MS = 1_500
const POLL_MS = 2_000
const POLL_TIMEOUT_MS = 8_000
/**
 * How often a hidden page asks for its answers. It holds no connection: a browser opens only six to a host, for all its
 * tabs.
 */
const HIDDEN_POLL_MS = 10_000
const RETRY_MS = [1_000, 5_000, 15_000, 60_000] as const
/** How long a stream must last to count as working. */
const PROVEN_MS = 30_000
const KEPT_ANSWERS = 16

/** When the page last knew that its data is current, by `Date.now()`; 0 before the first answer. */
export const freshAt = signal(0)
/** Whether the server sends answers over the stream now. */
export const isStreaming = signal(false)

const watched = new Map<string, Watched>()
let stream = new AbortController()
let openedAt = 0
let heardAt = 0
let polledAt = 0
let isPolling = false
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
  return { ...(former.current as Live<Answer>), isFormer: !isThere }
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
  return !isRefused.peek() && token.peek() !== undefined
}

async function follow(): Promise<void> {
  stream = new AbortController()
  const { signal } = stream
  openedAt = Date.now()
  heardAt = openedAt
  retryAt = Number.POSITIVE_INFINITY
  const heard = (): void => {
    heardAt = Date.now()
    freshAt.value = heardAt
    isStreaming.value = true
    if (heardAt - openedAt > PROVEN_MS) failures = 0
  }
  try {
    const gets = new URLSearchParams(wanted().map((get) => ['get', get]))
    const response = await send('GET', `live?${gets}`, { signal })
    for await (const event of readEvents(response, heard)) {
      const { get, answer } = event as LiveEvent
      accept(get, answer)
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

function accept(get: string, answer: unknown): void {
  const live = watched.get(get)?.live
  if (live === undefined) return
  // The answer about a run has a member `error` too, among others.
  const isFailure = Object.keys(answer ?? {}).join() === 'error'
  const error = isFailure ? errorOf(answer) : undefined
  // Ask for a new token if the token has expired while the stream was open.
  if (error?.code === 'UNAUTHENTICATED') isRefused.value = true
  live.value = error === undefined ? { answer } : { ...live.peek(), error }
}

async function poll(): Promise<void> {
  isPolling = true
  polledAt = Date.now()
  const signal = AbortSignal.timeout(POLL_TIMEOUT_MS)
  await Promise.all(
    wanted().map(async (get) => {
      try {
        const response = await send('GET', get, { signal })
        accept(get, await response.json())
        freshAt.value = Date.now()
      } catch (cause) {
        const error = cause instanceof ApiError ? cause : new ApiError('TIMEOUT', 'The node does not answer in time.')
        const live = watched.get(get)?.live
        if (live !== undefined) live.value = { ...live.peek(), error }
      }
    }),
  )
  isPolling = false
}

function tick(): void {
  if (!canAsk()) return
  const now = Date.now()
  if (now >= retryAt) void follow()
  else if (retryAt === Number.POSITIVE_INFINITY && !document.hidden && now - heardAt > SILENCE_MS) lose()
  const isServed = isStreaming.peek() && !document.hidden
  if (isServed || isPolling || now - openedAt < FIRST_MS) return
  if (now - polledAt >= (document.hidden ? HIDDEN_POLL_MS : POLL_MS)) void poll()
}

setInterval(tick, 500)
document.addEventListener('visibilitychange', restartSoon)
token.subscribe(restartSoon)
isRefused.subscribe(restartSoon)
