import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { sizeOf } from '../campaign.ts'
import { NOT_SERIALIZABLE, SERIALIZABLE } from '../workload/check/histories.ts'
import { toJsonLines } from '../workload/check/serializability.ts'
import { OsProcess } from './os-process.ts'
import { porcupine } from './porcupine.ts'

const SEEDS = sizeOf('transfer-seeds', 2)

const directory = mkdtempSync(join(tmpdir(), 'troupe-histories-'))
afterAll(() => rmSync(directory, { recursive: true, force: true }))

test('Porcupine rejects each planted history that is not strictly serializable, and accepts the others', async () => {
  const histories = Object.entries({ ...SERIALIZABLE, ...NOT_SERIALIZABLE })
  for (const [name, history] of histories) writeFileSync(join(directory, name), toJsonLines(history))
  const { code, stdout, stderr } = await porcupine(histories.map(([name]) => join(directory, name)))
  const rejected = histories.map(([name]) => name).filter((name) => stdout.includes(`${name}: a is Illegal`))
  expect(rejected, `Porcupine: ${stderr}`).toEqual(Object.keys(NOT_SERIALIZABLE))
  expect(code).toBe(1)
})

test('simulated transfers between shards keep their total under faults, and Porcupine accepts their histories', {
  timeout: 900_000 + SEEDS * 60_000,
}, async () => {
  const folder = mkdtempSync(join(directory, 'seeds-'))
  const seeds = ['--workload', 'accounts', '--seeds', String(SEEDS), '--first-failure']
  const words = ['scripts/sim.mjs', ...seeds, '--history', join(folder, '{seed}')]
  const simulated = await new OsProcess(process.execPath, words).ended
  console.log(simulated.stdout.replace(/^.*<- never\n/gm, ''))
  expect(simulated.code, `the simulation: ${simulated.stderr}`).toBe(0)
  const files = readdirSync(folder).map((name) => join(folder, name))
  expect(files).toHaveLength(SEEDS)
  const { code, stdout, stderr } = await porcupine(files)
  expect(code, `${stdout}${stderr}`).toBe(0)
  const calls = [...stdout.matchAll(/: (\d+) calls/g)].reduce((sum, [, count]) => sum + Number(count), 0)
  console.log(`Porcupine accepts ${files.length} histories with ${calls} calls`)
  expect(calls).toBeGreaterThan(0)
})
