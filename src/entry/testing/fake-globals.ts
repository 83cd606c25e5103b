/** Gives parts of an application their own time, `Math.random` and `crypto.randomUUID` while a simulation runs. */

import { AsyncLocalStorage } from 'node:async_hooks'
import type { FakeGlobals } from '../../testing/workflow/ports.ts'
import { uuidOf } from '../../testing/workflow/probe.ts'

export const FAKE_GLOBALS: AsyncLocalStorage<FakeGlobals> = new AsyncLocalStorage()
let users = 0
let restores: (() => void)[] = []

/** Replaces the globals until all simulations have ended. Code without fake globals gets the values of the originals. */
export async function withFakeGlobals<Result>(simulate: () => Promise<Result>): Promise<Result> {
  if (users++ === 0) restores = replaceGlobals()
  try {
    return await simulate()
  } finally {
    if (--users === 0) for (const restore of restores) restore()
  }
}

function replaceGlobals(): (() => void)[] {
  const { Date: calendar, crypto: ids } = globalThis
  const [random, uuid] = [Math.random, ids.randomUUID.bind(ids)]
  const now = (): number => FAKE_GLOBALS.getStore()?.now('Date.now()') ?? calendar.now()
  const date = new Proxy(calendar, {
    get: (target, name): unknown => (name === 'now' ? now : Reflect.get(target, name)),
    construct: (target, given: unknown[], made): object => {
      const time = given.length === 0 ? FAKE_GLOBALS.getStore()?.now('new Date()') : undefined
      return Reflect.construct(target, time === undefined ? given : [time], made) as object
    },
  })
  return [
    replace(globalThis, 'Date', date),
    ...replaceTemporalNow(),
    replace(Math, 'random', () => FAKE_GLOBALS.getStore()?.random('Math.random()').next() ?? random()),
    replace(ids, 'randomUUID', () => {
      const source = FAKE_GLOBALS.getStore()?.random('crypto.randomUUID()')
      return source === undefined ? uuid() : uuidOf(source)
    }),
  ]
}

/** Each function of `Temporal.Now` that reads the clock, and how its result follows from the time in a zone. */
const TEMPORAL_NOW: Readonly<Record<string, (now: Temporal.ZonedDateTime) => object>> = {
  instant: (now) => now.toInstant(),
  zonedDateTimeISO: (now) => now,
  plainDateTimeISO: (now) => now.toPlainDateTime(),
  plainDateISO: (now) => now.toPlainDate(),
  plainTimeISO: (now) => now.toPlainTime(),
}

function replaceTemporalNow(): (() => void)[] {
  // Node can be built without `Temporal`.
  if (!('Temporal' in globalThis)) return []
  const { Now, Instant } = Temporal
  return Object.entries(TEMPORAL_NOW).map(([name, convert]) => {
    const original = Reflect.get(Now, name) as (zone?: Temporal.TimeZoneLike) => object
    return replace(Now, name, (zone?: Temporal.TimeZoneLike) => {
      const time = FAKE_GLOBALS.getStore()?.now(`Temporal.Now.${name}()`)
      if (time === undefined) return original(zone)
      return convert(Instant.fromEpochMilliseconds(Math.floor(time)).toZonedDateTimeISO(zone ?? Now.timeZoneId()))
    })
  })
}

/** Returns the function that restores the property, unless a test has replaced it once more. */
function replace(owner: object, name: string, value: unknown): () => void {
  const original: unknown = Reflect.get(owner, name)
  Reflect.set(owner, name, value)
  return () => {
    if (Reflect.get(owner, name) === value) Reflect.set(owner, name, original)
  }
}
