import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { IS_CAMPAIGN, sizeOf } from '../campaign.ts'
import { endAll, freePorts, OsProcess, root } from './os-process.ts'

/** The number of entities. */
const COUNT = sizeOf('entity-kill', 2000)
const TIMEOUT_MS = 120_000 + 10 * COUNT
/** The limit is strict only in the campaign, which has a machine without other load. */
const MOST_MS = IS_CAMPAIGN ? 3000 : TIMEOUT_MS

const directory = mkdtempSync(join(tmpdir(), 'troupe-entities-'))
afterAll(async () => {
  await endAll()
  rmSync(directory, { recursive: true, force: true })
})

function start(script: string, ...words: readonly string[]): OsProcess {
  return new OsProcess(process.execPath, [join(root, 'test/process', script), ...words])
}

test(
  `after one of three nodes that run ${COUNT} entities was killed, all entities soon answer with their state`,
  async () => {
    const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`).join(',')
    const victim = start('entity-node.mjs', 'n1', join(directory, 'n1'), addresses)
    const others = ['n2', 'n3'].map((name) => start('entity-node.mjs', name, join(directory, name), addresses))
    await Promise.all([victim, ...others].map((node) => node.says('runs entities')))

    const { code, stdout, stderr } = await start('entity-caller.mjs', addresses, `${COUNT}`, `${victim.pid}`).ended
    if (code !== 0) throw new Error(`the caller has failed: ${stderr}`)
    expect((await victim.ended).signal).toBe('SIGKILL')
    if (IS_CAMPAIGN) console.log(stdout.trim())
    const { before, afterKill } = JSON.parse(stdout)
    expect([before.wrong, afterKill.wrong]).toEqual([0, 0])
    expect(afterKill.answeredMs.max).toBeLessThan(MOST_MS)
  },
  3 * TIMEOUT_MS,
)
