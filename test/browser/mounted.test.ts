import { once } from 'node:events'
import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import express, { type Request } from 'express'
import session from 'express-session'
import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { createHandler } from '../../src/entry/http.ts'
import { defineMap, defineQueue, open, type Troupe } from '../../src/entry/index.ts'
import { browserPath, launchBrowser } from './site.ts'
import { press, TIMEOUT_MS } from './steps.ts'

const emails = defineQueue<string>('emails')
const prices = defineMap('prices')

describe.skipIf(browserPath === undefined)("the console under an application's path and login", () => {
  const users = new Map<string, string>()
  const servers: Server[] = []
  let troupe: Troupe
  let browser: Browser
  let page: Page
  let url: string

  async function listen(app: express.Express): Promise<string> {
    const server = app.listen(0, '127.0.0.1')
    servers.push(server)
    await once(server, 'listening')
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  }

  beforeAll(async () => {
    ;[troupe, browser] = await Promise.all([open(), launchBrowser()])
    await troupe.queue(emails).send('to bob')
    await troupe.map(prices).set('tea', 5)
    const authorize = ({ sessionID }: Request) => {
      const name = users.get(sessionID)
      return name !== undefined && { name, grants: ['admin'] }
    }
    const app = express().use(express.json(), session({ secret: 'test', resave: false, saveUninitialized: true }))
    app.get('/login', ({ sessionID }, response) => {
      users.set(sessionID, 'Änn')
      response.redirect('/admin/troupe')
    })
    url = await listen(app.use('/admin/troupe', createHandler(troupe, { authorize })))
    page = await browser.newPage()
    page.setDefaultTimeout(180_000)
  })

  afterAll(async () => {
    await browser?.close()
    for (const server of servers) server.close().closeAllConnections()
    await troupe?.close()
  })

  test('a user logs in, sees live data without a token, acts, and is named in the audit', async () => {
    const faults: string[] = []
    page.on('pageerror', ({ message }) => faults.push(message))
    page.on('response', (answer) => answer.status() >= 400 && faults.push(answer.url()))
    await page.goto(`${url}/login`, { waitUntil: 'commit' })
    await page.getByText('Logged in as Änn').waitFor()
    await page.getByText('Live', { exact: true }).waitFor()
    await page.goto(`${url}/admin/troupe/#/queue?queue=emails`)
    await page.getByRole('button', { name: 'Pause' }).click()
    await page.getByRole('dialog').getByRole('button', { name: 'Pause' }).click()
    await page.getByText('Workers get no new messages.').first().waitFor()
    await page.goto(`${url}/admin/troupe/#/audit`)
    await page.locator('tr', { hasText: 'emails' }).getByText('Änn').waitFor()
    await page.goto(`${url}/admin/troupe/#/map?map=prices&key=tea`)
    await press(page, 'Edit')
    await page.getByLabel('Value as JSON').fill('6')
    await press(page, 'Save')
    await expect.poll(async () => (await troupe.map(prices).get('tea'))?.value, { timeout: TIMEOUT_MS }).toBe(6)
    await page.goto(`${url}/admin/troupe/#/audit?filter=tea`)
    await page.locator('tr', { hasText: 'prices, key tea' }).getByText('Änn').waitFor()
    expect(faults).toEqual([])
  })

  test("a form on another port cannot act with the user's cookie", async () => {
    await troupe.queue(emails).pause()
    const form = `<form method="post" action="${url}/admin/troupe/api/queue/resume?queue=emails"><button>Go</button></form>`
    await page.goto(await listen(express().get('/', (_, response) => void response.send(form))))
    await page.getByRole('button').click()
    await page.getByText('a page of another site may not use this server').waitFor()
    expect(await troupe.queue(emails).stats()).toMatchObject({ isPaused: true })
  })

  test("a page hides its data once the session is another user's, and acts under no wrong name", async () => {
    await page.goto(`${url}/login`, { waitUntil: 'commit' })
    await page.getByText('Logged in as Änn').waitFor()
    await page.goto(`${url}/admin/troupe/#/map?map=prices&key=tea`)
    await press(page, 'Edit')
    await page.getByLabel('Value as JSON').fill('7')
    for (const session of users.keys()) users.set(session, 'bob')
    await page.evaluate("document.querySelector('form.editor')?.requestSubmit()")
    await page.getByText('Your login has ended').waitFor()
    expect([await page.locator('textarea').count(), (await troupe.map(prices).get('tea'))?.value]).toEqual([0, 6])
  })

  test('the page asks for a new login after a logout', async () => {
    await page.goto(`${url}/login`, { waitUntil: 'commit' })
    await page.getByText('Logged in as Änn').waitFor()
    users.clear()
    await page.getByText('Your login has ended').waitFor()
    expect(await page.getByLabel('Token').count()).toBe(0)
  })
})
