import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { defineQueue, defineWorkflow, isTroupeError, open, type Troupe, workDue } from 'troupe'
import { expect, onTestFinished, test } from 'vitest'

const LONG = { timeout: 120_000 }
const jobs = defineQueue<number>('jobs')

function directory(): string {
  const made = mkdtempSync(join(tmpdir(), 'troupe-due-'))
  onTestFinished(() => rmSync(made, { recursive: true, force: true }))
  return made
}

test('on a node, `idle` follows jobs, flows and children from shard to shard', async () => {
  const child = defineWorkflow('child', (run, depth: number) => run.step('echo', () => depth))
  const parent = defineWorkflow('parent', async (run) => {
    for (let depth = 0; depth < 3; depth++) await run.spawn(child, depth)
  })
  await using troupe = await open({ workflows: [parent, child] })
  let handled = 0
  troupe.queue(jobs).work(({ value }, { emit }) => {
    handled++
    if (value > 0) emit(jobs, value - 1, { key: `key ${handled}` })
  })
  for (let round = 1; round <= 10; round++) {
    await troupe.queue(jobs).sendFlow(5, (children) => children.send(jobs, 0, { key: `child ${round}` }), LONG)
    const run = await troupe.workflow(parent).start(undefined, LONG)
    await troupe.idle(LONG)
    expect([handled, (await run.status(LONG))?.state]).toEqual([round * 7, 'completed'])
  }
})

test('a call on a data directory handles what has become due since the call before', async () => {
  const options = { dataDir: directory() }
  const nap = defineWorkflow('nap', (run) => run.sleep('2s'))
  await workDue(
    options,
    async (troupe) => {
      await troupe.workflow(nap).start(undefined, LONG)
      await troupe.queue(jobs).send(1, { ...LONG, delay: '2s' })
      await troupe.schedule(jobs, 'once', { at: Date.now() + 2000 }, { ...LONG, value: 2, missed: 'latest' })
    },
    LONG,
  )
  await sleep(2500)
  expect(await workDue(options, (troupe) => troupe.queue(jobs).work(() => {}), LONG)).toMatchObject({ jobs: 2 })
  expect(await workDue({ ...options, workflows: [nap] }, undefined, LONG)).toMatchObject({ isDone: true })
  await sleep(2500)
  await workDue({ ...options, workflows: [nap] }, undefined, LONG)
  await using troupe = await open(options)
  expect(await troupe.workflows.summary(LONG)).toMatchObject([{ runs: { completed: 1 } }])
})

test('on a node, a job that begins late in a call, and is aborted at its end, loses no attempt', async () => {
  const options = { dataDir: directory() }
  await workDue(options, (troupe) => troupe.queue(jobs).send(1, LONG), LONG)
  const attempts: number[] = []
  const stuck = async (troupe: Troupe, timeout: number): Promise<void> => {
    await sleep(timeout / 5)
    troupe.queue(jobs).work((_, { attempt, signal }) => sleep(600_000, attempts.push(attempt), { signal }))
  }
  // On a busy machine, a short call may end before its handler begins.
  for (let timeout = 2000; attempts.length === 0; timeout *= 2)
    await workDue(options, (troupe) => stuck(troupe, timeout), { timeout }).catch((error: unknown) => {
      if (!isTroupeError(error, 'TIMEOUT')) throw error
    })
  await workDue(options, (troupe) => troupe.queue(jobs).work((_, { attempt }) => void attempts.push(attempt)), LONG)
  expect(attempts).toEqual([1, 1])
})
