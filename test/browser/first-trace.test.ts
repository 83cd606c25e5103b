import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { endAll, main, OsProcess, troupe, withDevPorts } from '../process/os-process.ts'
import { browserPath, launchBrowser } from './site.ts'

/** A limit that ends tests which would otherwise wait for ever. */
const TIMEOUT_MS = 180_000

test.skipIf(browserPath === undefined)(
  'the console that `troupe dev` names shows the first write as a waterfall, without any setup',
  async () => {
    const directory = mkdtempSync(join(tmpdir(), 'troupe-dev-'))
    const browser = await launchBrowser()
    try {
      const dev = new OsProcess(process.execPath, [main, 'dev', '--json', '--data-dir', await withDevPorts(directory)])
      await dev.says('"event":"ready"')
      const line = dev.stdout.split('\n').find((text) => text.includes('"event":"ready"')) ?? ''
      const ready: { readonly console: string; readonly nodes: readonly { readonly address: string }[] } =
        JSON.parse(line)
      const connect = ready.nodes.map(({ address }) => address).join(',')
      expect(await troupe(['map', 'set', 'greetings', 'hello', 'Hi', '--connect', connect])).toMatchObject({ code: 0 })

      const page = await browser.newPage()
      page.setDefaultTimeout(TIMEOUT_MS)
      await page.goto(ready.console)
      await page.getByRole('link', { name: 'Traces' }).click()
      await page.getByRole('link', { name: 'set greetings' }).click()
      await page.getByRole('heading', { name: 'set greetings' }).waitFor()
      for (const stage of ['troupe.append', 'troupe.sync', 'troupe.replicate', 'troupe.execute'])
        await page.getByText(stage).first().waitFor()
      await dev.end('SIGINT')
    } finally {
      await browser.close()
      await endAll()
      rmSync(directory, { recursive: true, force: true })
    }
  },
)
