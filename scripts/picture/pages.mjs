/**
 * Fills a cluster with a shop's data, and photographs every page of the console: light, dark and at a phone's width.
 * It fails if a page throws an error or is wider than its screen. It needs Chromium.
 *
 *   npm run campaign -- screenshots FOLDER                  all pages
 *   npm run campaign -- screenshots FOLDER 'queue|message'  the pages whose names match
 */

import { spawn } from 'node:child_process'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { chromium } from 'playwright-core'
import { findBrowser, firstLine, withCluster } from './cluster.mjs'

/** @typedef {import('playwright-core').Page} Page */

const DAY = fileURLToPath(new URL('day.mjs', import.meta.url))
const [folder = join(tmpdir(), 'troupe-screenshots'), wanted = ''] = process.argv.slice(2)
const LOOKS = /** @type {const} */ ([
  ['light', 'light', { width: 1380, height: 800 }],
  ['dark', 'dark', { width: 1380, height: 800 }],
  ['phone', 'light', { width: 390, height: 844 }],
])
/** The most pixels of a long page that a picture has. */
const TALLEST = 1700

/**
 * Each picture: its name, its place in the console, and the buttons and links to press there.
 *
 * @param {Record<string, string>} ids the ids that day.mjs has made
 * @returns {[name: string, place: string, ...presses: (string | RegExp)[]][]}
 */
const picturesOf = (ids) => [
  ['overview', 'overview'],
  ['node', 'node?node=n2'],
  ['queues', 'queues'],
  ['queue', 'queue?queue=orders'],
  ['queue-dead', 'queue?queue=emails&state=dead'],
  ['queue-dead-errors', 'queue?queue=emails&state=dead', 'Show payloads and errors', /^Error EENVELOPE: /],
  ['queue-send-back', 'queue?queue=emails&state=dead', /^Send back/],
  ['queue-delayed', 'queue?queue=webhooks&state=delayed', 'Show payloads and errors'],
  ['queue-schedules', 'queue?queue=reports&state=delayed'],
  ['queue-history', 'queue?queue=emails&state=history', 'Show payloads and errors'],
  ['queue-add', 'queue?queue=emails', 'Add a message'],
  ['message-dead', `message?queue=emails&id=${ids.dead}`],
  ['message-done', `message?queue=emails&id=${ids.done}`],
  ['message-flow', `message?queue=reports&id=${ids.flow}`],
  ['maps', 'maps'],
  ['map', 'map?map=customers&key=customer-1004'],
  ['map-edit', 'map?map=customers&key=customer-1004', /^Edit$/],
  ['map-ranges', 'map?map=prices'],
  ['map-flags', 'map?map=wishlists&kind=eventual'],
  ['map-conflicts', 'map?map=wishlists&kind=eventual&show=conflicts&key=ann'],
  ['topics', 'topics'],
  ['topic', 'topic?topic=page-views'],
  ['topic-payloads', 'topic?topic=page-views', 'Show payloads'],
  ['workflows', 'workflows'],
  ['workflows-retry', 'workflows?name=fulfilment', 'Retry these runs'],
  ['run', 'run?workflow=fulfilment&id=order-7003'],
  ['entities', 'entities'],
  ['entities-list', 'entities?entity=cart'],
  ['entity', 'entity?entity=cart&id=customer-1003'],
  ['locks', 'locks'],
  ['actors', 'actors'],
  ['traces', 'traces'],
  ['trace', `trace?id=${ids.trace}`],
  ['logs', 'logs'],
  ['audit', 'audit'],
]

const executablePath = findBrowser()
await withCluster(async (link, addresses) => {
  const day = spawn(process.execPath, [DAY, link, ...addresses], { stdio: ['ignore', 'pipe', 'ignore'] })
  const browser = await chromium.launch({ executablePath })
  try {
    const pictures = picturesOf(JSON.parse(await firstLine(day))).filter(([name]) => new RegExp(wanted).test(name))
    const page = await browser.newPage({ timezoneId: 'Europe/Berlin' })
    page.setDefaultTimeout(300_000)
    page.on('pageerror', (error) => complain(`${page.url()} throws ${error.message}`))
    await page.goto(link)
    for (const [name, place, ...presses] of pictures) {
      await visit(page, place, presses)
      await photograph(page, name)
    }
    await page.getByRole('button', { name: 'Forget the token' }).dispatchEvent('click')
    await photograph(page, 'sign-in')
    console.log(`The pictures are in ${folder}`)
  } finally {
    day.kill('SIGKILL')
    await browser.close()
  }
})

/** @param {Page} page @param {string} place @param {(string | RegExp)[]} presses */
async function visit(page, place, presses) {
  await page.setViewportSize(LOOKS[0][2])
  const url = new URL(`#/${place}`, page.url())
  // Leave the console first, so that it loads anew.
  await page.goto('about:blank')
  await page.goto(url.href)
  await loaded(page)
  for (const name of presses) {
    await page.getByRole('button', { name }).or(page.getByRole('link', { name })).first().click()
    await loaded(page)
  }
}

/** @param {Page} page */
async function loaded(page) {
  await page.waitForTimeout(600)
  await page
    .getByText(/Loading|Connecting…|Counting/)
    .first()
    .waitFor({ state: 'detached' })
}

/** @param {Page} page @param {string} name */
async function photograph(page, name) {
  const hasDialog = (await page.getByRole('dialog').count()) > 0
  for (const [look, colorScheme, screen] of LOOKS) {
    await page.emulateMedia({ colorScheme })
    await page.setViewportSize(screen)
    // A taller screen shows the rows that a long table renders only when they are visible.
    const height = hasDialog
      ? screen.height
      : Math.min(TALLEST, Number(await page.evaluate('document.body.scrollHeight')))
    await page.setViewportSize({ ...screen, height })
    await page.waitForTimeout(150)
    const width = Number(await page.evaluate('document.documentElement.scrollWidth'))
    if (width > screen.width) complain(`${name} is ${width} pixels wide on a screen of ${screen.width}`)
    await page.screenshot({ path: join(folder, `${name}-${look}.png`) })
  }
}

/** @param {string} text */
function complain(text) {
  console.error(text)
  process.exitCode = 1
}
