import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { lostValue } from '../../../../../../src/base/value/lost-value.ts'
import { defineMap, open, type Troupe } from '../../../../../../src/entry/index.ts'
import { FakeTerminal } from '../../fake-terminal.ts'

const texts = defineMap<string>('texts')
let dataDir: string

beforeEach(() => {
  dataDir = mkdtempSync(join(tmpdir(), 'troupe-rescue-'))
})
afterEach(() => {
  rmSync(dataDir, { recursive: true })
})

const start = (): Promise<Troupe> => open({ dataDir, shards: 4, engine: 'inline' })

/** Writes a few values on a single node, and stops it. Returns the shard of the value that begins with `damaged`. */
async function write(): Promise<number> {
  const troupe = await start()
  const map = troupe.map(texts)
  const { receipt } = await map.set('one', 'damaged '.repeat(100))
  for (const key of ['two', 'three', 'four', 'five']) await map.set(key, `${key} is whole`)
  await troupe.close()
  return Number(receipt.shard)
}

function damage(text: string, bits = 0xff): void {
  for (const name of readdirSync(dataDir).filter((file) => file.startsWith('log-'))) {
    const path = join(dataDir, name)
    const bytes = readFileSync(path)
    const at = bytes.indexOf(text)
    if (at < 0) continue
    bytes[at + 50] = (bytes[at + 50] ?? 0) ^ bits
    writeFileSync(path, bytes)
  }
}

test('a single node with damaged data starts only after `troupe repair` has listed the lost data and the operator has given it up by name', async () => {
  const shard = await write()
  damage('damaged damaged')
  await expect(start()).rejects.toMatchObject({ code: 'DATA_DAMAGED' })
  const terminal = new FakeTerminal()
  expect(await terminal.run(['repair', dataDir])).toBe(1)
  expect(terminal.out.join('\n')).toMatch(
    new RegExp(`\\n${shard} +\\d+ to \\d+ +log-\\d+ +\\d+\\n.*--lose ${shard}$`, 's'),
  )
  await expect(start()).rejects.toMatchObject({ code: 'DATA_DAMAGED' })
  expect(await new FakeTerminal().run(['repair', dataDir, '--lose', '99'])).not.toBe(0)
  expect(await new FakeTerminal().run(['repair', dataDir, '--lose', `${shard}`])).toBe(0)
  const troupe = await start()
  expect(await troupe.map(texts).get('one')).toBeUndefined()
  const { value } = (await troupe.map(texts).get('two')) ?? {}
  expect(value).toBe('two is whole')
  await troupe.close()
  const again = new FakeTerminal()
  expect(await again.run(['repair', dataDir])).toBe(0)
  expect(again.out.join('\n')).toContain('no data is damaged')
})

test('`troupe repair` corrects one flipped bit in the log of a single node, and says that nothing is lost', async () => {
  const shard = await write()
  damage('damaged damaged', 4)
  const terminal = new FakeTerminal()
  expect(await terminal.run(['repair', dataDir])).toBe(1)
  expect(terminal.out.join('\n')).toMatch(new RegExp(`\\n${shard} +none +log-.*loses nothing.*--lose ${shard}$`, 's'))
  expect(await terminal.run(['repair', dataDir, '--lose', `${shard}`])).toBe(0)
  const troupe = await start()
  expect((await troupe.map(texts).get('one'))?.value).toBe('damaged '.repeat(100))
  await troupe.close()
})

test('an export prints the keys after a lost one, names that one, and succeeds only with --skip', async () => {
  const terminal = new FakeTerminal()
  await terminal.troupe.map(texts).set('bob', 'whole')
  await (await terminal.openDriver([])).maps?.set('texts', 'ann', lostValue("the key 'ann'"), {})
  expect(await terminal.run('export map texts')).not.toBe(0)
  expect(terminal.out).toEqual(['{"key":"bob","value":"whole"}'])
  expect(terminal.errors.join('\n')).toMatch(/left out the key 'ann'.*lacks 1 of 2/s)
  expect(await terminal.run('export map texts --skip')).toBe(0)
})

test('a scan prints the keys after a lost one, names that one, and fails until it is deleted', async () => {
  const terminal = new FakeTerminal()
  await terminal.troupe.map(texts).set('bob', 'whole')
  await (await terminal.openDriver([])).maps?.set('texts', 'ann', lostValue("the key 'ann'"), {})
  expect(await terminal.run('map scan texts')).not.toBe(0)
  expect(terminal.out.join('\n')).toMatch(/^bob.*whole/)
  expect(terminal.errors.join('\n')).toMatch(/the key 'ann'.*lacks 1 of 2/s)
  expect(await terminal.run('map delete texts ann')).toBe(0)
  expect(await terminal.run('map scan texts')).toBe(0)
})
