import { afterEach, expect, test, vi } from 'vitest'
import type { TroupeError } from '../../src/base/error.ts'
import { defineMap, type Troupe, type TroupeMap } from '../../src/entry/index.ts'
import { Link } from '../../src/native/client/route/link.ts'
import { Router } from '../../src/native/client/route/router.ts'
import { refusal } from '../../src/native/engine/cluster/stream/refusal.ts'
import { STATUS } from '../../src/native/format/command/command.ts'
import { OPERATION, REPLY } from '../../src/native/format/wire/request.ts'
import { Scene } from './scene.ts'
import { serializeWrites } from './serial-writes.ts'

const events = defineMap<number | string>('events', { sharding: 'range' })
let scene: Scene
let troupe: Troupe
let map: TroupeMap<number | string>

afterEach(() => {
  scene.close()
  vi.restoreAllMocks()
})

async function begin({ hasRanges = true } = {}): Promise<void> {
  scene = await Scene.begin({ delayMs: 2 })
  ;({ troupe } = scene.application())
  map = troupe.map(events)
  if (hasRanges) await scene.settled(map.set('a', 0))
}

/** Resolves with `'ok'`, or with the code of the error. */
const endOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'ok',
    (error: TroupeError) => error.code,
  )

/** Makes 1,000 calls a second, and returns the ways in which they have ended. */
async function load(count: number, call: (at: number) => Promise<unknown>): Promise<string[]> {
  const calls: Promise<string>[] = []
  for (let at = 0; at < count; at++) {
    calls.push(endOf(call(at)))
    await scene.pass(1)
  }
  return [...new Set(await scene.settled(Promise.all(calls)))]
}

/** Resolves with the operation id of a write that ends with `OUTCOME_UNKNOWN`. */
async function idOf(call: Promise<unknown>): Promise<string> {
  const error = (await call.catch((failure: unknown) => failure)) as TroupeError
  expect(error.code).toBe('OUTCOME_UNKNOWN')
  return (error.details as { readonly operationId: string }).operationId
}

test.each(['quorum', 'leader', 'all'] as const)('a key takes 1,000 sets a second with the ack %s', async (ack) => {
  await begin()
  // Each branch selects one overload of `set`.
  const set = (at: number): Promise<unknown> =>
    ack === 'leader' ? map.set('z', at, { ack, timeout: 500 }) : map.set('z', at, { ack, timeout: 500 })
  expect(await load(1000, set)).toEqual(['ok'])
  expect((await scene.settled(map.get('z')))?.value).toBe(999)
})

test('a watch gets each of many sets of a key, with the revision that its caller got', async () => {
  await begin()
  const changes: unknown[] = []
  const watched = (async (): Promise<void> => {
    for await (const change of map.watch()) if (changes.push(change) === 2500) return
  })()
  await scene.pass(100)
  const written = await scene.settled(Promise.all(Array.from({ length: 2500 }, (_, at) => map.set('z', at))))
  await scene.settled(watched)
  expect(changes).toMatchObject(written.map(({ revision }, value) => ({ value, revision })))
})

test('sets of a key succeed although they are too large for one command together', async () => {
  await begin()
  const calls = Array.from({ length: 24 }, () => endOf(map.set('z', 'x'.repeat(400_000))))
  expect(new Set(await scene.settled(Promise.all(calls)))).toEqual(new Set(['ok']))
})

test('a write among waiting sets keeps its condition, its kind and its ack', async () => {
  await begin()
  const calls = [
    map.set('z', 1),
    map.set('z', 2),
    map.set('z', 3, { ifRevision: 1n }).catch((error: unknown) => error),
    map.set('z', 4),
    map.set('z', 5, { ack: 'all' }),
    map.delete('z'),
  ]
  const [, , conditional, , onAll] = await scene.settled(Promise.all(calls))
  expect([conditional, onAll]).toMatchObject([{ code: 'CONFLICT' }, { receipt: { copies: 3 } }])
  expect(await scene.settled(map.get('z'))).toBeUndefined()
})

test('a write that has waited for most of its time ends with TIMEOUT, and not with an unknown outcome', async () => {
  await begin()
  serializeWrites()
  expect(await load(500, () => map.delete('z', { timeout: 200 }))).toEqual(['ok', 'TIMEOUT'])
})

test('a set that is aborted after it was sent with others can learn its outcome, and the others succeed', async () => {
  await begin()
  const abort = new AbortController()
  const first = map.set('z', 1)
  const aborted = idOf(map.set('z', 2, { signal: abort.signal }))
  const last = map.set('z', 3)
  await scene.pass(1)
  abort.abort()
  const [, { revision }] = await scene.settled(Promise.all([first, last]))
  expect(await scene.settled(map.get('z'))).toMatchObject({ value: 3, revision })
  // Later writes tell the shard which replies it may drop.
  await scene.settled(map.set('z', 4))
  expect(await scene.settled(troupe.outcome(await aborted))).toBe('committed')
})

test('asking for the outcome of an aborted set cancels only that set, and not those that were sent with it', async () => {
  await begin()
  const abort = new AbortController()
  let deliver = (): void => {}
  vi.spyOn(Link.prototype, 'send').mockImplementationOnce(function (this: Link, operation) {
    operation.send(this, 0)
    vi.spyOn(operation, 'send').mockImplementationOnce(() => {})
    deliver = () => this.send(operation)
  })
  const other = map.set('z', 2)
  const aborted = idOf(map.set('z', 3, { signal: abort.signal }))
  await scene.pass(1)
  abort.abort()
  expect(await scene.settled(troupe.outcome(await aborted))).toBe('not-committed')
  deliver()
  const { revision } = await scene.settled(other)
  expect(await scene.settled(map.get('z'))).toMatchObject({ value: 2, revision })
})

test.each(['at once', 'after the move'])(
  'outcomes of aborted sets of a moving key are right if asked %s',
  async (when) => {
    await begin()
    const seen = new Set<unknown>()
    const watched = (async (): Promise<void> => {
      for await (const change of map.watch()) {
        if (change.key === 'zz') return
        if (change.type === 'set') seen.add(change.value)
      }
    })()
    await scene.pass(100)
    const operator = scene.application().troupe
    let isOver = false
    const over = operator.cluster.split(events, 'm').finally(() => {
      isOver = true
    })
    const calls: Promise<boolean>[] = []
    const hasHappened = async ({ code, details }: TroupeError): Promise<boolean> => {
      if (when !== 'at once') await over
      return code === 'OUTCOME_UNKNOWN' && (await troupe.outcome(String(details?.operationId))) === 'committed'
    }
    while (!isOver) {
      const abort = new AbortController()
      for (const options of [{ signal: abort.signal }, {}])
        calls.push(map.set('z', calls.length, options).then(() => true, hasHappened))
      await scene.pass(2)
      abort.abort()
    }
    await over
    const happened = await scene.settled(Promise.all(calls))
    await scene.settled(Promise.all([map.set('zz', 0), watched]))
    expect([...seen]).toEqual(happened.flatMap((has, at) => (has ? [at] : [])))
    expect(happened.filter((has, at) => at % 2 === 1 && !has)).toEqual([])
  },
)

test.each([
  ['is refused', ['OVERLOADED', 'ok']],
  ['finds its session expired', ['ok', 'ok']],
] as const)('if a set %s, the set behind it still comes last', async (fate, ends) => {
  await begin()
  const admit = vi.spyOn(Router.prototype, 'admit')
  let refuse = (): void => {}
  vi.spyOn(Link.prototype, 'send').mockImplementationOnce(function (this: Link, write) {
    const router = admit.mock.contexts[0] as Router
    const reply = { id: 0, status: REPLY.refused, bytes: refusal('OVERLOADED', 'the node is full') }
    write.send(this, 0)
    refuse = () =>
      fate === 'is refused'
        ? router.notAnswered(this, write, reply)
        : router.answered(write, Uint8Array.of(STATUS.expired, 0, 0, 0, 0, 0, 0, 0, 0))
  })
  const calls = [endOf(map.set('z', 2)), endOf(map.set('z', 3))]
  await scene.pass(100)
  refuse()
  expect(await scene.settled(Promise.all(calls))).toEqual(ends)
  expect((await scene.settled(map.get('z')))?.value).toBe(3)
  expect(await scene.settled(endOf(map.delete('z')))).toBe('ok')
})

test('closing ends the sets that were sent together with unknown outcomes', async () => {
  await begin()
  const calls = [endOf(map.set('z', 2)), endOf(map.set('z', 3))]
  await scene.pass(1)
  await scene.settled(troupe.close())
  expect(await Promise.all(calls)).toEqual(['OUTCOME_UNKNOWN', 'OUTCOME_UNKNOWN'])
})

/** Counts the iterators of sets that a task creates. Each new one first skips the places of all deleted items. */
function iteratorsOf(task: () => void): number {
  const values: (this: Set<unknown>) => SetIterator<unknown> = Reflect.get(Set.prototype, 'values')
  const replace = (by: typeof values): unknown =>
    Object.assign(Set.prototype, { values: by, keys: by, [Symbol.iterator]: by })
  let count = 0
  replace(function (this: Set<unknown>) {
    count++
    return values.call(this)
  })
  try {
    task()
  } finally {
    replace(values)
  }
  return count
}

test('held writes that end at the front of their queue do not each search it from its beginning', async () => {
  await begin()
  const workToAbort = async (count: number): Promise<number> => {
    const abort = new AbortController()
    const calls = Array.from({ length: count }, (_, at) => endOf(map.set('z', at, { signal: abort.signal })))
    const work = iteratorsOf(() => abort.abort())
    await scene.settled(Promise.all(calls))
    return work
  }
  const few = await workToAbort(10)
  expect(await workToAbort(1000)).toBeLessThanOrEqual(few)
})

test('calls that wait for the first range shard share their requests for it', async () => {
  await begin({ hasRanges: false })
  const send = vi.spyOn(Link.prototype, 'send')
  const calls = Array.from({ length: 100 }, (_, at) => [
    map.set(`${at}`, at),
    map.scan()[Symbol.asyncIterator]().next(),
  ])
  await scene.settled(Promise.all(calls.flat()))
  const requests = send.mock.calls.filter(([{ verb }]) => verb.operation === OPERATION.members)
  expect(requests.length).toBeLessThan(20)
})

test('a call that waits for the first range shard takes one admission slot', async () => {
  await begin({ hasRanges: false })
  const abort = new AbortController()
  const calls = Array.from({ length: 40_000 }, (_, at) => endOf(map.get(`${at}`, { signal: abort.signal })))
  await scene.pass(1)
  abort.abort({ code: 'ABORTED' })
  expect(new Set(await scene.settled(Promise.all(calls)))).toEqual(new Set(['ABORTED']))
})

test('a call gets the first range shard although the call that first asked for it has ended', async () => {
  await begin({ hasRanges: false })
  const calls = [endOf(map.get('a', { timeout: 1 })), endOf(map.set('z', 1))]
  expect((await scene.settled(Promise.all(calls)))[1]).toBe('ok')
})
