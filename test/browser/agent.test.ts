/** Talks to the agent of `examples/agent/` with a browser, and kills its program meanwhile. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Browser, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import { endAll, freePorts, OsProcess } from '../process/os-process.ts'
import { browserPath, launchBrowser } from './site.ts'

const BEFORE = ['Let me find your order.', 'I can refund the teapot of order 7.', 'May the agent use the tool refund?']

describe.skipIf(browserPath === undefined)('the agent', () => {
  let directory: string
  let port: number | undefined
  let browser: Browser

  async function serve(name: string, more: Record<string, string> = {}): Promise<OsProcess> {
    const environment = { PORT: `${port}`, TROUPE_DATA_DIR: join(directory, name), ...more }
    const program = new OsProcess(process.execPath, ['examples/agent/server.mjs'], environment)
    await program.says(' serves ')
    return program
  }

  async function ask(decision: string): Promise<Page> {
    const page = await browser.newPage()
    page.setDefaultTimeout(180_000)
    await page.goto(`http://127.0.0.1:${port}`)
    for (const name of ['Ask', decision]) await page.getByRole('button', { name }).click()
    return page
  }

  async function answers(page: Page): Promise<string[]> {
    await page.getByText('completed').waitFor()
    return page.getByRole('log').locator('p').allTextContents()
  }

  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'troupe-agent-'))
    ;[[port], browser] = await Promise.all([freePorts(1), launchBrowser()])
  })

  afterEach(endAll)

  afterAll(async () => {
    await browser?.close()
    rmSync(directory, { recursive: true, force: true })
  })

  test('a browser shows the whole answer once, although the program is killed in the middle of it', async () => {
    const first = await serve('killed', { HANG_AT: 'arrive' })
    const page = await ask('Approve')
    await page.getByText('Your money is on its way, and will', { exact: true }).waitFor()
    await first.end('SIGKILL')
    const second = await serve('killed')

    const whole = [...BEFORE, 'Your money is on its way, and will arrive within three days.']
    expect(await answers(page)).toEqual(whole)
    await page.reload()
    expect(await answers(page)).toEqual(whole)
    expect(first.stdout).toContain('refunds')
    expect((await second.end()).stdout).not.toContain('refunds')
  })

  test('a tool that the person declines does not run', async () => {
    const program = await serve('declined')
    expect(await answers(await ask('Decline'))).toEqual([...BEFORE, 'I am sorry, the refund was not approved.'])
    expect((await program.end()).stdout).not.toContain('refunds')
  })
})
