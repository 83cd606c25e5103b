import { afterAll, expect, onTestFinished, test } from 'vitest'
import { postgres } from '../../src/adapter/postgres/postgres.ts'
import { defineQuery, defineUpdate, defineWorkflow, open, slowDown } from '../../src/entry/index.ts'
import { endAll } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'

const LONG_TIMEOUT = { timeout: 120_000 }
const [say, said] = [defineUpdate<string, unknown>('say'), defineQuery<void, string[]>('said')]
const echo = defineWorkflow('echo', (run) => run.signal('word'))
const chat = defineWorkflow('chat', async (run) => {
  const words: string[] = []
  run.handle(said, () => words)
  run.handle(say, async (word) => {
    await run.step('write', ({ write, heartbeat }) => [write(word), heartbeat(word)])
    const child = run.spawn(echo)
    await child.signal('word', word)
    words.push(word)
    return child
  })
  await run.until(() => words.length === 2 && run.unanswered() === 0)
  run.label({ last: words.at(-1) })
})

afterAll(endAll)

test.skipIf(Postgres.programs() === undefined)(
  'on PostgreSQL, another program updates, queries, reads and finds a run',
  async () => {
    const server = await Postgres.start()
    onTestFinished(() => server.end())
    await using owner = await open({ driver: postgres(server.address), workflows: [chat, echo] })
    await using caller = await open({ driver: postgres(server.address) })
    const run = await caller.workflow(chat).start(undefined, { ...LONG_TIMEOUT, labels: { user: 'ann' } })
    const words = ['x'.repeat(10_000), 'bye']
    const entries = Array.fromAsync(run.stream())
    for (const word of words) expect(await run.update(say, word, LONG_TIMEOUT)).toBe(word)
    expect([...new Set((await entries).flatMap(({ value }) => value ?? []))]).toEqual(words)
    expect(await run.query(said, undefined, LONG_TIMEOUT)).toEqual(words)
    const found = await Array.fromAsync(owner.workflows.list({ ...LONG_TIMEOUT, labels: { last: 'bye', user: 'ann' } }))
    expect(found).toMatchObject([{ id: run.id, state: 'completed' }])
  },
)

test.for(['PostgreSQL', "Troupe's engine"])(
  'on %s, the runs with a label are killed and deleted, and a step slows down',
  async (engine, { skip }) => {
    skip(engine === 'PostgreSQL' && Postgres.programs() === undefined)
    const server = engine === 'PostgreSQL' ? await Postgres.start() : undefined
    onTestFinished(() => server?.end())
    const limited = defineWorkflow('limited', (run) => run.signal('go'), { runs: { concurrency: 2 } })
    let refusals = 2
    const ask = ({ attempt }: { attempt: number }) => (refusals-- > 0 ? Promise.reject(slowDown(20)) : attempt)
    const asking = defineWorkflow('asking', (run) => run.step('ask', ask), { steps: { concurrency: 1 } })
    const workflows = [limited, echo, asking]
    await using troupe = await (server ? open({ driver: postgres(server.address), workflows }) : open({ workflows }))
    const start = (id: string, user: string) =>
      troupe.workflow(limited).start(undefined, { ...LONG_TIMEOUT, id, labels: { user } })
    await Promise.all(Array.from({ length: 50 }, (_, at) => start(`ann-${at}`, 'ann')))
    const bob = await start('bob', 'bob')
    const ann = { ...LONG_TIMEOUT, labels: { user: 'ann' } }
    expect(await troupe.workflows.delete(ann)).toEqual({ deleted: 0, remaining: 50 })
    expect(await troupe.workflows.kill(ann)).toBe(50)
    expect(await troupe.workflows.delete(ann)).toEqual({ deleted: 50, remaining: 0 })
    await bob.signal('go', 'done')
    expect([await bob.result(LONG_TIMEOUT), await Array.fromAsync(troupe.workflows.list())]).toMatchObject([
      'done',
      [{ id: 'bob' }],
    ])

    expect(await (await troupe.workflow(asking).start()).result(LONG_TIMEOUT)).toBe(1)

    // A run from a message leaves a marker, which the next start replaces.
    const run = troupe.workflow(echo).run('a')
    await troupe.queue(echo.queue).send(undefined, { key: 'a' })
    await expect.poll(() => run.status(), LONG_TIMEOUT).toBeDefined()
    expect([await run.kill(), await run.delete(), await run.status()]).toEqual([true, true, undefined])
    await troupe.workflow(echo).startAndSignal('a', undefined, 'word', 'again')
    expect(await run.result(LONG_TIMEOUT)).toBe('again')
  },
)
