import { describe, expect, test } from 'vitest'
import type { VirtualDisk } from '../../../../src/simulation/world/disk.ts'
import { append, contents, entry, open, virtualDisk } from './scene.ts'

describe('a long log, whose next segment is fetched while the present one is checked', () => {
  const texts = Array.from({ length: 200 }, (_, at) => `${at} `.repeat(300))
  const yieldTurn = async (): Promise<void> => {}

  async function longLog(): Promise<VirtualDisk> {
    const disk = virtualDisk()
    const log = await open(disk)
    for (const [at, text] of texts.entries()) append(log, 1, entry(at + 1, 1, text))
    expect(disk.list().filter((name) => name.startsWith('log-')).length).toBeGreaterThan(10)
    return disk
  }

  test('has all its entries', async () => {
    expect(contents(await open((await longLog()).clone(), { yieldTurn }), 1)).toEqual(texts)
  })

  test('has the same error for a damaged segment as a log that is read in one thread', async () => {
    const disk = await longLog()
    disk.flip('log-00000005', 5000)
    const error = await open(disk.clone()).catch((failure: unknown) => failure)
    expect(error).toMatchObject({ code: 'DATA_DAMAGED', details: { file: 'log-00000005' } })
    await expect(open(disk.clone(), { yieldTurn })).rejects.toEqual(error)
  })
})
