import type { Locator, Page } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { defineMap, defineQueue, defineWorkflow, open, type Troupe } from '../../src/entry/index.ts'
import { until } from '../process/os-process.ts'
import { SCRIPT } from './data.ts'
import { browserPath, load, Site } from './site.ts'

const LONG_TIMEOUT = { timeout: 180_000 }
const TEXT =
  'the mail server at https://mail.example.org/v1/accounts/shop/messages has refused the message: try again later'
const ADDRESS = 'troupe-0.troupe-headless.production.svc.cluster.local:7400'
const DEAD = 'queue?queue=mails&state=dead'

function fail(): never {
  throw Object.assign(new Error(TEXT), { statusCode: 503 })
}

/** Whether a text lies within its cell, and within the width of the screen. */
function isReadable(text: Locator): Promise<boolean> {
  return text.evaluate((element) => {
    const edge = Math.min(
      element.closest('td, th').getBoundingClientRect().right,
      element.ownerDocument.body.clientWidth,
    )
    return element.getBoundingClientRect().right <= edge && element.scrollWidth <= element.clientWidth
  })
}

describe.skipIf(browserPath === undefined)("the console's layout", () => {
  let site: Site
  let troupe: Troupe
  let page: Page

  async function show(place: string, width: number): Promise<void> {
    await page.setViewportSize({ width, height: 900 })
    await load(page, place)
  }

  beforeAll(async () => {
    const welcome = defineWorkflow('welcome', async () => fail())
    const order = defineWorkflow('order', async (run) => {
      await run.step('reserve-stock', () => 1)
      await run.step('tell-the-warehouse-and-the-carrier-about-the-parcel', () => 1)
      await run.signal('confirmed', { timeout: 300 }).catch(() => undefined)
      await run.signal('paid')
    })
    site = await Site.open(1)
    troupe = await open({ connect: site.cluster.addresses, workflows: [welcome, order] })
    const mails = troupe.queue(defineQueue('mails', { maxAttempts: 1, history: true }))
    mails.work(fail)
    for (let at = 0; at < 30; at++) await mails.send({ at }, { key: `customer-${at}@example.org` })
    await troupe.workflow(welcome).start(undefined, { id: 'ann' })
    await troupe.workflow(order).start(undefined, { id: 'ann' })
    await until(async () => (await mails.stats()).dead === 30)
    page = await site.visit()
    page.setDefaultTimeout(LONG_TIMEOUT.timeout)
  })

  afterAll(async () => {
    await troupe?.close()
    await site?.close()
  })

  test('dead letters begin in the upper half of the screen, and their pages go back in time', async () => {
    const table = page.getByRole('table', { name: 'Messages' })
    const timesOn = async (footer: RegExp): Promise<string[]> => {
      await page.getByText(footer).waitFor()
      return table.locator('time').evaluateAll((all) => all.map((time) => time.getAttribute('datetime')))
    }
    await show(DEAD, 1440)
    const times = await timesOn(/^25 of 30/)
    expect((await table.boundingBox())?.y).toBeLessThan(450)
    await page.getByRole('button', { name: 'Next page' }).click()
    times.push(...(await timesOn(/^5 of 30/)))
    expect(times).toEqual(times.toSorted().reverse())
  })

  test.each([
    [DEAD, 'Causes'],
    [DEAD, 'Messages'],
    ['queue?queue=mails&state=history', 'Finished messages'],
    ['workflows', 'Runs, newest'],
  ])('on a phone, the page %s shows whole errors with their status in the table %s', async (place, name) => {
    await show(place, 390)
    await page.getByRole('button', { name: /^Show.* errors$/ }).click()
    const error = page.getByRole('table', { name }).getByText(TEXT).first()
    expect([await error.textContent(), await isReadable(error)]).toEqual([expect.stringContaining('503'), true])
  })

  test.each([1280, 390])(
    '%i pixels show the values of a map as text with their expiry, and no revisions',
    async (width) => {
      const sessions = troupe.map(defineMap('sessions'))
      const { revision } = await sessions.set('ann', { name: 'Ann' }, { ttl: '3d' })
      await sessions.set('bob', `${SCRIPT}${'x'.repeat(500_000)}`)
      await show('map?map=sessions', width)
      const table = page.getByRole('table', { name: 'Keys' })
      expect(await isReadable(table.getByText('{"name":"Ann"}'))).toBe(true)
      expect(await isReadable(table.getByText(/^2 d 23 h|^3 d/))).toBe(true)
      const text = await table.textContent()
      expect(text).toContain('"<script>document.title')
      expect(text).not.toContain(`${revision}`)
      expect(text?.length).toBeLessThan(400)
      expect(await page.title()).not.toBe('stolen')
    },
  )

  test('a queue opens on the first tab that has messages, and stays on it', async () => {
    const tab = (name: string): Promise<void> => page.getByRole('radio', { name, checked: true }).waitFor()
    const queue = troupe.queue(defineQueue('later', { history: true }))
    await queue.send(1, { delay: '1h' })
    await show('queue?queue=mails', 1280)
    await tab('Dead letters 30')
    await page.getByRole('group', { name: 'State' }).getByText('Waiting').click()
    await page.reload()
    await tab('Waiting 0')
    await show('queue?queue=later', 1280)
    await tab('Delayed 1')
    await queue.send(2)
    await page.getByRole('radio', { name: 'Waiting 1' }).waitFor()
    expect(await page.getByRole('radio', { name: 'Delayed 1' }).isChecked()).toBe(true)
  })

  test('a dialog opens before a second press can reach the page', async () => {
    await show(DEAD, 1280)
    const isOpen = await page.getByRole('button', { name: 'Pause', exact: true }).evaluate(async (button) => {
      button.click()
      // The page renders in a microtask.
      await Promise.resolve()
      return button.ownerDocument.querySelector('dialog')?.open
    })
    expect(isOpen).toBe(true)
  })

  test('a queue without open messages opens on its history, if it has one', async () => {
    for (const history of [true, false]) {
      const queue = troupe.queue(defineQueue(`done-${history}`, { history }))
      queue.work(() => 1)
      await queue.request(1)
      if (history) await until(async () => !(await queue.history()[Symbol.asyncIterator]().next()).done)
      await show(`queue?queue=done-${history}`, 1280)
      const tab = page.getByRole('radio', { name: history ? 'History' : 'Waiting' })
      await expect.poll(() => tab.isChecked(), LONG_TIMEOUT).toBe(true)
    }
  })

  test.each([390, 320])("a run's timeline fits %i pixels, also after the screen has turned", async (width) => {
    await show('run?workflow=order&id=ann', 844)
    const table = page.getByRole('table', { name: 'Timeline' })
    await table.getByText('waiting').waitFor()
    await page.setViewportSize({ width, height: 900 })
    await expect
      .poll(() =>
        table
          .locator('.lane')
          .first()
          .evaluate((lane) => lane.clientWidth),
      )
      .toBeGreaterThan(width - 40)
    expect((await table.boundingBox())?.width).toBeLessThan(width)
    for (const text of [table.getByRole('link', { name: 'reserve-stock' }), table.getByText('timed out')])
      expect(await isReadable(text)).toBe(true)
    // A long table renders only its visible rows, and counts on this height.
    const heights = await table.locator('tbody tr').evaluateAll((rows) => rows.map((row) => row.offsetHeight))
    expect(new Set(heights.slice(1))).toEqual(new Set([31]))
  })

  test('a desktop shows the whole address of a node, and whole keys', async () => {
    await show('overview', 1280)
    await page.getByText(site.cluster.addresses.join()).evaluate((text, long) => text.append(long), ADDRESS)
    expect(await isReadable(page.getByText(ADDRESS))).toBe(true)
    await show(DEAD, 1280)
    expect(await isReadable(page.getByText('@example.org').first())).toBe(true)
  })

  test('the line of a chart begins at its left edge', async () => {
    await show(DEAD, 1440)
    const hasColourAtLeft = (): Promise<boolean> =>
      page
        .locator('canvas')
        .first()
        .evaluate((canvas) => {
          const pixels: number[] = [...canvas.getContext('2d').getImageData(60, 0, 10, canvas.height).data]
          return pixels.some(
            (red, at) => at % 4 === 0 && Math.abs(red - (pixels[at + 2] ?? 0)) > 60 && (pixels[at + 3] ?? 0) > 100,
          )
        })
    await expect.poll(hasColourAtLeft, LONG_TIMEOUT).toBe(true)
  })

  test('a dialog acts on many dead letters before it has counted them', async () => {
    const queue = troupe.queue(defineQueue('bounces'))
    await queue.sendAll(Array.from({ length: 1001 }), { ttl: 1 })
    await until(async () => (await queue.stats()).dead === 1001)
    await page.route(/selection.*after=/, () => undefined)
    await show('queue?queue=bounces&state=dead&reason=expired', 1440)
    await page.getByRole('button', { name: 'Delete', exact: true }).click()
    await page
      .getByRole('dialog', { name: 'Delete these dead letters' })
      .getByRole('button', { name: 'Delete' })
      .click()
    await expect.poll(() => queue.stats(), LONG_TIMEOUT).toMatchObject({ dead: 0 })
  })
})
