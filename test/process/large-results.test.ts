/** Large results of steps in real nodes: their memory, and their way through a backup. */

import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { defineQueue, defineWorkflow, open } from '../../src/entry/index.ts'
import { sizeOf } from '../campaign.ts'
import { troupe as command, endAll, freePorts, OsProcess, root, until } from './os-process.ts'

/** From turn 259 on, the contexts exceed the limit of a history. */
const TURNS = sizeOf('large-results', 300)
const LONG_TIMEOUT = { timeout: 180_000 + TURNS ** 2 }

const directory = mkdtempSync(join(tmpdir(), 'troupe-large-'))
afterAll(async () => {
  await endAll()
  rmSync(directory, { recursive: true, force: true })
})

test(
  `an agent whose context grows for ${TURNS} turns finishes in less than 512 MB, although it is killed on the way`,
  async () => {
    const dataDir = join(directory, 'agent')
    const start = () =>
      new OsProcess(process.execPath, [join(root, 'test/process/agent-node.mjs'), dataDir, `${TURNS}`])
    const killedAt = Math.floor(0.7 * TURNS)
    const first = start()
    await first.says(`turn ${killedAt} begins`, LONG_TIMEOUT.timeout)
    const before = Number(/(\d+) MB\n$/.exec((await first.end()).stdout)?.[1])
    const { code, stdout, stderr } = await start().ended
    expect({ code, stderr }).toMatchObject({ code: 0 })
    const { bytes, executed, megabytes } = JSON.parse(stdout.trim().split('\n').at(-1) ?? '')
    console.log(`${TURNS} turns with ${bytes} bytes: ${before} MB before the kill, ${megabytes} MB after it`)
    expect(bytes).toBe(1000 * TURNS * (TURNS + 1))
    expect(executed).toBeLessThanOrEqual(TURNS - killedAt + 1)
    expect(Math.max(before, megabytes)).toBeLessThan(512)
    // Only the first 8 MiB are in the history. The others lie in files, also those below 1 MiB.
    expect(readdirSync(dataDir).filter((file) => file.startsWith('pieces-')).length).toBeGreaterThan(TURNS - 100)
  },
  LONG_TIMEOUT.timeout,
)

test('a large result survives a backup, and a restore with --paused does not stop its deletion', async () => {
  let executed = 0
  const agent = defineWorkflow('agent', async (run) => {
    const context = await run.step('think', () => `${++executed}`.repeat(3_000_000))
    await run.signal('go')
    return context === '1'.repeat(3_000_000)
  })
  const [from = '', to = ''] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`)
  const file = join(directory, 'agent.backup')
  await using source = await open({ listen: from, workflows: [agent] })
  const begun = await source.workflow(agent).start(undefined, { id: 'a', ...LONG_TIMEOUT })
  await until(async () => (await begun.status())?.state === 'waiting')
  expect(await command(['backup', file, '--connect', from])).toMatchObject({ code: 0 })
  await using _target = await open({ listen: to })
  const restored = await command(['restore', file, '--paused', '--connect', to])
  expect(restored).toMatchObject({ code: 0, stdout: expect.not.stringContaining('large') })
  await using program = await open({ connect: [to], workflows: [agent] })
  const run = program.workflow(agent).run('a')
  await run.signal('go', undefined, LONG_TIMEOUT)
  expect([await run.result(LONG_TIMEOUT), executed]).toEqual([true, 1])
  const sweeps = defineQueue('troupe/workflow/large', { placement: 'troupe/workflow', keepRules: true })
  expect(await program.queue(sweeps).stats()).toMatchObject({ isPaused: false })
  expect((await command(['workflow', 'show', 'agent', 'a', '--connect', to])).stdout).toMatch(/step think .* 3\.0 MB/)
})
