import type { Page } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { defineMap, defineWorkflow, open, type Troupe } from '../../src/entry/index.ts'
import { browserPath, Site } from './site.ts'
import { go, gone, press, seen, TIMEOUT_MS } from './steps.ts'

const RUNS = 200

let isMailUp = false

const invoice = defineWorkflow('invoice', (run) =>
  run.step('send', () => isMailUp || Promise.reject(new Error('no mail')), { maxAttempts: 1 }),
)

describe.skipIf(browserPath === undefined)('the console during an outage', () => {
  let site: Site
  let troupe: Troupe
  let page: Page

  beforeAll(async () => {
    site = await Site.open()
    troupe = await open({ connect: site.cluster.addresses, workflows: [invoice] })
    page = await site.visit()
  })

  afterAll(async () => {
    await troupe?.close()
    await site?.close()
  })

  test('when its node dies during a bulk action, the page names it, marks its figures as old, and leads to another console', async () => {
    const runs = await Promise.all(Array.from({ length: RUNS }, () => troupe.workflow(invoice).start(undefined)))
    await Promise.allSettled(runs.map((run) => run.result()))
    isMailUp = true
    const retry = async (rate: string): Promise<void> => {
      await go(page, 'workflows?name=invoice')
      await press(page, 'Retry these runs')
      await page.getByLabel('Runs per second').fill(rate)
      await seen(page, /^Retry \d+ runs\?/)
      await press(page, 'Retry these runs')
    }
    await retry('1')
    await page.getByRole('dialog').getByText(`of ${RUNS} runs`).waitFor()
    await site.cluster.process('n1').end('SIGKILL')
    await seen(page, 'n1 does not report on this action any more.')
    await press(page, 'Close')
    await go(page, 'overview')
    await page.getByRole('heading', { name: 'n1 does not answer. The present state is unknown.' }).waitFor()
    await seen(page, 'The figures are old')
    const states = page.getByRole('table', { name: 'Nodes' }).locator('.state')
    expect(await states.allTextContents()).toEqual(['silent', 'was up', 'was up'])
    await page.locator('.lost').getByRole('link', { name: 'n2' }).click()
    await page.getByLabel('Token').fill(site.token)
    await press(page, 'Open the console')
    await seen(page, 'n1 is down. Every shard has a leader.')
    await retry('1000')
    await seen(page, /^\d+ runs retried\./)
    expect(new Set(await Promise.all(runs.map((run) => run.result())))).toEqual(new Set([true]))
  })

  test("a dead node's page claims no role for it", async () => {
    await go(page, 'node?node=n1')
    const roles = page.getByRole('table', { name: 'Shards' }).locator('.state')
    await roles.first().waitFor()
    expect(new Set(await roles.allTextContents())).toEqual(new Set(['unknown']))
  })

  test('without a quorum, a page says that its figures are old, and an edit reaches the audit later', async () => {
    await troupe.map(defineMap('prices')).set('tea', 5)
    const notes = defineMap('notes', { consistency: 'eventual', merge: 'last-writer-wins' })
    await using near = await open({ connect: [site.cluster.addressOf('n2')] })
    await near.map(notes).set('todo', 'milk')
    const editor = await page.context().newPage()
    await editor.goto(`${site.urlOf('n2')}#/map?map=notes&kind=eventual&key=todo`)
    await press(editor, 'Edit')
    await editor.getByLabel('Value as JSON').fill('"tea"')
    await go(page, 'map?map=prices&key=tea')
    await seen(page, 'Revision')
    await site.cluster.process('n3').end('SIGKILL')
    await seen(page, 'Some figures are old')
    await press(editor, 'Save')
    await editor.locator('pre', { hasText: '"tea"' }).waitFor({ timeout: TIMEOUT_MS })
    await Promise.all(['n1', 'n3'].map((node) => site.cluster.startNode(node)))
    await gone(page, 'Some figures are old')
    const audit = await site.visit('audit?filter=todo', site.urlOf('n3'))
    await seen(audit, 'notes, key todo')
    await expect(seen(audit, '1 entry')).resolves.toBeUndefined()
  })
})
