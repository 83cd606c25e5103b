/** Runs move one by one between programs, and a move reads only the runs of its shard. */

import { beforeEach, expect, test } from 'vitest'
import { INDEX } from '../../../../src/api/workflow/history/index-entry.ts'
import { defineQuery, defineUpdate, defineWorkflow, type Troupe, TroupeError } from '../../../../src/entry/index.ts'
import { openWorld, replacing } from '../entity/world.ts'
import { all, never, Stage } from './stage.ts'

/** A new program has its shards after this time. */
const SPREAD_MS = 6000
const echo = defineUpdate<number, number>('echo')
const where = defineQuery<void, string>('where')

let stage: Stage
/** Ends the slow step of each run. */
let ends: Map<string, () => void>
beforeEach(() => {
  stage = new Stage()
  ends = new Map()
})

/** Returns the programs of its two steps. The first step of a slow run lasts until the test ends it. */
function jobIn(program: string, version = 1) {
  return defineWorkflow(
    'w',
    async (run, isSlow: boolean) => {
      run.handle(echo, (number) => number)
      run.handle(where, () => program)
      const first = await run.step('first', async ({ write }) => {
        if (isSlow) await new Promise<void>((resolve) => ends.set(run.id, resolve))
        write(program)
        return program
      })
      return first + (await run.step('second', () => program))
    },
    { version },
  )
}

const job = jobIn('a')

/** Returns `count` ids for each of the first shards. */
async function idsOf(prefix: string, shards = 16, count = 1): Promise<string[]> {
  const placed = await stage.world.driver.transactions.shards(INDEX, {})
  const ids = Array.from({ length: 200 + 32 * count }, (_, number) => prefix + number)
  return placed.keys.slice(0, shards).flatMap((_, at) => ids.filter((id) => placed.shardOf(id) === at).slice(0, count))
}

function startAll(troupe: Troupe, ids: readonly string[], isSlow: boolean) {
  return stage.tell(Promise.all(ids.map((id) => troupe.workflow(job).start(isSlow, { id }))))
}

/** Ends the slow steps of these runs, and counts their results. */
async function finish(troupe: Troupe, ids: readonly string[]): Promise<Record<string, number>> {
  const counts: Record<string, number> = {}
  for (const id of ids) ends.get(id)?.()
  const results = Promise.all(ids.map((id) => troupe.workflow(job).run(id).result({ timeout: 1000 })))
  for (const result of await stage.tell(results)) counts[result] = (counts[result] ?? 0) + 1
  return counts
}

/** Counts the results of a quick run in each shard. */
async function probe(troupe: Troupe, prefix = 'quick'): Promise<Record<string, number>> {
  const ids = await idsOf(prefix)
  await startAll(troupe, ids, false)
  return finish(troupe, ids)
}

/** Lets program `b` join, while `a` has slow steps in each shard. */
async function joinBusy(count = 1) {
  const [a, slow] = [stage.open(job), await idsOf('slow', 16, count)]
  const runs = await startAll(a, slow, true)
  const b = stage.open(jobIn('b'))
  await stage.world.pass(SPREAD_MS)
  return { a, b, slow, runs }
}

test('a new program gets its share while slow steps go on, and each of their runs follows by itself', async () => {
  const { a, slow } = await joinBusy(2)
  const some = await idsOf('slow')
  expect(await probe(a)).toEqual({ aa: 8, bb: 8 })
  expect(await finish(a, some)).toEqual({ aa: 8, ab: 8 })
  expect(await finish(a, slow)).toEqual({ aa: 16, ab: 16 })
})

test('a program with stragglers takes their shards back, and passes them on again', async () => {
  const { a, b, slow } = await joinBusy(2)
  await stage.tell(b.close())
  expect(await probe(a)).toEqual({ aa: 16 })
  expect(await finish(a, await idsOf('slow'))).toEqual({ aa: 16 })
  await startAll(a, await idsOf('later'), true)
  stage.open(jobIn('c'))
  await stage.world.pass(SPREAD_MS)
  expect(await probe(a, 'again')).toEqual({ aa: 8, cc: 8 })
  expect(await finish(a, slow)).toEqual({ aa: 24, ac: 8 })
  expect(await finish(a, await idsOf('later'))).toEqual({ aa: 8, ac: 8 })
})

test('a later owner learns which stragglers have left their program before', async () => {
  const { a, b } = await joinBusy(2)
  const some = await idsOf('slow')
  await finish(a, some)
  await stage.tell(b.close())
  const answers = some.map((id) => a.workflow(job).run(id).query(where))
  expect(new Set(await stage.tell(Promise.all(answers)))).toEqual(new Set('a'))
})

test('the new owner repeats the steps of stragglers whose program is lost', async () => {
  const { a, b, slow } = await joinBusy()
  await stage.tell(a.close())
  expect(await finish(b, slow)).toEqual({ bb: 16 })
})

test('a drain waits for the stragglers of an earlier move', async () => {
  const { a, b, slow } = await joinBusy()
  const drained = a.drain()
  for (const id of slow) {
    await stage.world.pass(100)
    expect(await finish(b, [id])).toEqual({ ab: 1 })
  }
  await stage.tell(drained)
})

test('stragglers serve updates, queries, streams and commands of each program', async () => {
  const { a, b, slow, runs } = await joinBusy()
  const handles = [a, b, stage.open()].flatMap((troupe) => slow.map((id) => troupe.workflow(job).run(id)))
  const streams = Promise.all(handles.map((run) => all(run.stream())))
  const begun = stage.world.time.now()
  const answers = Promise.all(handles.flatMap((run) => [run.update(echo, 1), run.query(where)]))
  expect(new Set(await stage.tell(answers))).toEqual(new Set([1, 'a']))
  await stage.tell(Promise.all(runs.map((run) => run.signal('note'))))
  expect(await finish(b, slow)).toEqual({ aa: 8, ab: 8 })
  expect(await stage.tell(streams)).toMatchObject(handles.map(() => [{ value: 'a' }]))
  expect(stage.world.time.now() - begun).toBeLessThan(1000)
})

test('300 slow steps in one shard hold up no other run at a stop', { tags: 'long' }, async () => {
  const [a, slow] = [stage.open(job), await idsOf('slow', 1, 300)]
  await startAll(a, slow, true)
  const b = stage.open(jobIn('b'))
  const drained = a.drain()
  await stage.world.pass(100)
  expect(await probe(b)).toEqual({ bb: 16 })
  expect(await finish(b, slow.slice(0, 1))).toEqual({ ab: 1 })
  expect(await finish(b, slow)).toEqual({ ab: 300 })
  await stage.tell(drained)
})

test('a run of a newer version gets its program while a slow step of its shard goes on', async () => {
  const [newer, ids] = [stage.open(jobIn('b', 2)), await idsOf('new')]
  await startAll(newer, ids, true)
  const [a, slow] = [await stage.replace(newer, job), await idsOf('slow')]
  await startAll(a, slow, true)
  stage.open(jobIn('c', 2))
  await stage.world.pass(2000)
  expect([await finish(a, ids), await finish(a, slow)]).toEqual([{ cc: 16 }, { ac: 16 }])
})

test('a move stores its stragglers again after a failure', async () => {
  let failures = 8
  stage.around = (commit, [first]) =>
    first?.type === 'set' && first.map.startsWith('troupe/stragglers/') && failures-- > 0
      ? Promise.reject(new TroupeError('NO_QUORUM', 'away'))
      : commit()
  expect(await probe((await joinBusy()).a)).toEqual({ aa: 8, bb: 8 })
})

/** An engine that scans single shards. A change of `layout` puts all keys into other shards, as a migration does. */
function shardedEngine() {
  const engine = { layout: '', scanned: 0, begun: 0 }
  const world = openWorld(({ maps, transactions }) => {
    const shards: typeof transactions.shards = async (...given) => {
      const placed = await transactions.shards(...given)
      return { ...placed, shardOf: (key) => placed.shardOf(engine.layout + key) }
    }
    const scan: typeof maps.scan = async function* (map, range, options) {
      const placed = await shards(map, {})
      for await (const entry of maps.scan(map, range, options)) {
        if (options.shard !== undefined && options.shard !== placed.shardOf(entry.key)) continue
        engine.scanned++
        yield entry
      }
    }
    return { maps: replacing(maps, { scan }), transactions: replacing(transactions, { shards }) }
  })
  const hang = (): Promise<never> => {
    engine.begun++
    return never()
  }
  const hanging = defineWorkflow('w', (run) => run.step('hang', hang))
  /** Lets a program run for a moment, and counts its work. */
  const visit = async (layout: string, starts = 0): Promise<typeof engine> => {
    Object.assign(engine, { layout, scanned: 0, begun: 0 })
    const troupe = world.open(hanging)
    await world.until(Promise.all(Array.from({ length: starts }, () => troupe.workflow(hanging).start())))
    await world.pass(100)
    await world.until(troupe.drain({ timeout: 10 }))
    return engine
  }
  return visit
}

test('a program that takes all shards over reads the entry of each run once', async () => {
  const visit = shardedEngine()
  await visit('', 20)
  expect(await visit('')).toMatchObject({ scanned: 20, begun: 20 })
})

test('all runs go on after a migration to other shards, and after the next move', async () => {
  const visit = shardedEngine()
  await visit('', 20)
  for (const layout of ['other', '']) {
    expect(await visit(layout)).toMatchObject({ begun: 20 })
    expect(await visit(layout)).toMatchObject({ scanned: 20, begun: 20 })
  }
})

test('a straggler begins further steps beside its slow one', async () => {
  const parallel = defineWorkflow('w', async (run) => {
    const late = run.sleep(SPREAD_MS + 1000).then(() => run.step('late', stage.effect('late')))
    await Promise.all([run.step('slow', never), late])
  })
  await startAll(stage.open(parallel), await idsOf('slow'), true)
  stage.open(parallel)
  await stage.world.pass(SPREAD_MS + 1100)
  expect(stage.done).toHaveLength(16)
})

test('a straggler leaves after its step, although signals keep coming', async () => {
  const { a, slow, runs } = await joinBusy()
  stage.around = (commit) => stage.world.sleep(40).then(commit)
  const flood = async (run: (typeof runs)[number]): Promise<never> => {
    for (;;) await run.signal('note')
  }
  const floods = Promise.allSettled(runs.map(flood))
  expect(await finish(a, slow)).toEqual({ aa: 8, ab: 8 })
  await stage.tell(floods)
})
