import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { Page } from 'playwright-core'
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import { defineMap } from '../../src/api/data/map/map.ts'
import { defineEntity } from '../../src/api/entity/definition/define.ts'
import { defineQueue } from '../../src/api/message/queue.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { open } from '../../src/entry/index.ts'
import { fill, SCRIPT } from './data.ts'
import { PathProxy } from './proxy.ts'
import { browserPath, load, REBOUND, Site } from './site.ts'
import { focused, go, press, seen, TIMEOUT_MS, tabTo } from './steps.ts'

describe.skipIf(browserPath === undefined)('the console', () => {
  let site: Site
  let client: Troupe
  let page: Page
  let errors: string[] = []

  beforeAll(async () => {
    site = await Site.open()
    client = await site.cluster.client()
    await fill(client)
    page = await site.visit()
    page.on('pageerror', (error) => errors.push(error.message))
  })

  beforeEach(() => {
    errors = []
  })

  afterAll(() => site?.close())

  test.each([
    ['overview', ['All 3 nodes are up. Every shard has a leader.', 'n3', 'Fullest queues']],
    ['queues?filter=orders', ['orders/eu', '1 queue']],
    ['queue?queue=orders%2Feu&state=dead', ['Send back 3', 'nightly', SCRIPT]],
    ['maps', ['people']],
    ['map?map=people', ['ann', SCRIPT]],
    ['topics', ['clicks']],
    ['topic?topic=clicks', ['Partitions', SCRIPT]],
    ['locks', ['migrations', `:${process.pid}`]],
    ['actors', ['first-cart', 'Lost messages', 'flood', 'its mailbox is full']],
    ['traces', ['Traces']],
    ['logs', ['Logs']],
    ['audit', ['Audit']],
  ])("the console's page %s shows its data, and shows stored HTML as plain text", async (place, texts) => {
    await go(page, place)
    for (const text of texts) await seen(page, text)
    // The cluster's name may arrive after the page's own data, and a slow start is a problem that the title counts.
    await expect.poll(() => page.title(), { timeout: TIMEOUT_MS }).toBe('test')
    expect(errors).toEqual([])
  })

  test('the console fetches payloads and errors only when the user asks, and shows them as plain text', async () => {
    await go(page, 'queue?queue=orders%2Feu&state=dead')
    await seen(page, 'Send back 3')
    expect(await page.getByText('"note"').count()).toBe(0)
    await page.getByRole('button', { name: 'Show payloads and errors' }).click()
    await seen(page, '"note"')
    await seen(page, `Error: ${SCRIPT}`)
    await expect.poll(() => page.title(), { timeout: TIMEOUT_MS }).toBe('test')
  })

  test('in the console, an action on a filtered list says how many messages it will change, and changes only those', async () => {
    await go(page, 'queue?queue=orders%2Feu&state=dead&filter=key-1')
    await page.getByRole('button', { name: 'Send back 1', exact: true }).click()
    await seen(page, 'Send 1 dead letter back to the queue?')
    await seen(page, 'key contains “key-1”')
    await page.getByRole('dialog').getByRole('button', { name: 'Send back 1' }).click()
    await seen(page, '1 message sent back.')
    await page.keyboard.press('Escape')
    await seen(page, 'Dead letters 2')
    expect((await client.queue(defineQueue('orders/eu')).stats()).dead).toBe(2)
  })

  test('a dialog of the console leaves the letters that die and the messages that come while it is open', async () => {
    const queue = client.queue(defineQueue('bounces'))
    const die = async (count: number, dead: number): Promise<void> => {
      await queue.sendAll(Array.from({ length: count }), { ttl: 1 })
      await expect.poll(() => queue.stats(), { timeout: TIMEOUT_MS }).toMatchObject({ dead })
    }
    const confirm = async (name: string, question: string, meanwhile: () => Promise<unknown>): Promise<void> => {
      await page.getByRole('button', { name, exact: true }).click()
      await seen(page, question)
      await meanwhile()
      await page.getByRole('dialog').getByRole('button', { name, exact: true }).click()
      await page.getByRole('dialog').getByRole('button', { name: 'Close' }).click()
    }
    await die(3, 3)
    await go(page, 'queue?queue=bounces&state=dead')
    await confirm('Delete', 'Delete 3 dead letters for good?', () => die(4, 7))
    await confirm('Remove messages', 'Remove 4 messages for good?', () => queue.send('new'))
    expect(await queue.stats()).toMatchObject({ waiting: 1, dead: 0 })
    await queue.delete()
  })

  test('the console counts and removes the messages of one key', async () => {
    const queue = client.queue(defineQueue('tenants'))
    for (const key of ['ann', 'ann', 'anna']) await queue.send(1, { key })
    await go(page, 'queue?queue=tenants')
    await page.getByLabel('Key is').fill('ann')
    await seen(page, 'Waiting 2')
    await press(page, 'Remove those of this key')
    await seen(page, 'Remove 2 messages for good?')
    await press(page, 'Remove those of this key')
    await seen(page, '2 messages removed.')
    await page.keyboard.press('Escape')
    expect(await queue.delete()).toBe(1)
  })

  test('the console shows nothing of one queue under the name of another, or of a name that is not UTF-8', async () => {
    const isAboutOther = ({ pathname, search }: URL): boolean => pathname.includes('/api/') && search.includes('slow')
    await go(page, 'queue?queue=orders%2Feu')
    await page.getByRole('button', { name: 'Remove messages' }).waitFor({ timeout: TIMEOUT_MS })
    await page.route(isAboutOther, () => undefined)
    await page.evaluate("location.hash = '#/queue?queue=slow'")
    await page.getByRole('heading', { name: 'slow' }).waitFor({ timeout: TIMEOUT_MS })
    expect(await page.getByRole('button', { name: 'Remove messages' }).count()).toBe(0)
    await page.unroute(isAboutOther)
    await page.evaluate("location.hash = '#/map?map=people&key=M%FCller'")
    await seen(page, 'The address is not valid Unicode text.')
  })

  test("the console shows times in the reader's time zone, and one switch shows all of them in UTC", async () => {
    await go(page, 'queue?queue=orders%2Feu')
    const firing = page.getByRole('row', { name: 'nightly' }).locator('time').first()
    await firing.getByText('GMT+9').waitFor({ timeout: TIMEOUT_MS })
    await page.getByLabel('Times').selectOption('UTC')
    await firing.getByText('UTC').waitFor({ timeout: TIMEOUT_MS })
    expect(await page.getByText('GMT+9').count()).toBe(0)
  })

  test('the console edits a map value as JSON, and keeps all digits of large numbers', async () => {
    await go(page, 'map?map=people&key=ann')
    await seen(page, '9007199254740993')
    await page.getByRole('button', { name: 'Edit' }).click()
    const editor = page.getByLabel('Value as JSON')
    await editor.fill((await editor.inputValue()).replace('"Ann"', '"Anne"'))
    await page.getByRole('button', { name: 'Save' }).click()
    await seen(page, '"Anne"')
    const entry = await client.map(defineMap('people')).get('ann')
    expect(entry?.value).toEqual({ name: 'Anne', account: 9007199254740993n })
  })

  test('the console shows the remaining time of a key, keeps it when the value is edited, and can change it', async () => {
    const sessions = client.map(defineMap('sessions'))
    const edit = async (change: () => Promise<unknown>): Promise<void> => {
      await page.getByRole('button', { name: 'Edit' }).click()
      await change()
      await page.getByRole('button', { name: 'Save' }).click()
      await page.getByRole('button', { name: 'Edit' }).waitFor()
    }
    const choose = (label: string) => page.getByRole('combobox', { name: 'Expires' }).selectOption({ label })
    await sessions.set('s1', 'ann', { ttl: 72 * 3_600_000 - 1 })
    await go(page, 'map?map=sessions&key=s1')
    await seen(page, 'Expires in 2 d 23 h')
    await page.getByRole('cell', { name: '2 d 23 h' }).waitFor()
    await edit(() => page.getByLabel('Value as JSON').fill('"bob"'))
    await seen(page, '"bob"')
    expect(await sessions.get('s1')).toMatchObject({ value: 'bob', ttl: expect.any(Number) })
    await edit(() => choose('Never'))
    expect(await sessions.get('s1')).not.toHaveProperty('ttl')
    await edit(async () => {
      await choose('After a time')
      await page.getByLabel('Time to live').fill('4.5d')
    })
    await seen(page, 'Expires in 4 d 1')
    await page.getByRole('button', { name: 'Watch changes' }).click()
    const expireOne = async (): Promise<number> => {
      await sessions.set('s2', 'eve', { ttl: 1 })
      return page.getByRole('cell', { name: 'expired' }).count()
    }
    await expect.poll(expireOne, { interval: 1000, timeout: TIMEOUT_MS }).toBeGreaterThan(0)
    expect(errors).toEqual([])
  })

  test('the console shows all values of a key that are in conflict, and keeps the one that the user chooses', async () => {
    const notes = client.map(defineMap<string>('notes', { consistency: 'eventual', merge: 'keep-both' }))
    for (const value of [SCRIPT, 'milk', 'tea']) await notes.set('todo', value)
    for (const [key, value] of [
      ['agreed', 'one'],
      ['wish', 'one'],
      ['wish', 'two'],
    ] as const)
      await notes.set(key, value)
    await go(page, 'map?map=notes&kind=eventual')
    await page.getByRole('button', { name: 'Conflicts' }).click()
    await expect.poll(() => page.getByRole('table').getByRole('link').allTextContents()).toEqual(['todo', 'wish'])
    const metrics = async (): Promise<string> => {
      const headers = { authorization: `Bearer ${site.token}` }
      return (await fetch(`${site.urlOf('n2')}metrics`, { headers })).text()
    }
    await expect.poll(metrics).toMatch(/^troupe_map_conflicts(\{.*\})? 2$/m)
    await notes.delete('wish')
    await page.getByRole('link', { name: 'todo' }).click()
    await seen(page, "document.title = 'stolen'")
    await page.getByRole('article').filter({ hasText: 'milk' }).getByRole('button', { name: 'Keep this value' }).click()
    await seen(page, 'No key has values in conflict.')
    expect((await notes.get('todo'))?.values).toEqual(['milk'])
    await expect.poll(() => page.title(), { timeout: TIMEOUT_MS }).toBe('test')
  })

  test('the console deletes a key only after a question that names the key', async () => {
    await client.map(defineMap('people')).set('bob', 1)
    await go(page, 'map?map=people&key=bob')
    await page.getByRole('button', { name: 'Delete', exact: true }).click()
    const question = page.getByRole('dialog')
    await question.getByText('bob').waitFor({ timeout: TIMEOUT_MS })
    await question.getByRole('button', { name: 'Delete' }).click()
    await question.waitFor({ state: 'detached', timeout: TIMEOUT_MS })
    expect(await client.map(defineMap('people')).get('bob')).toBeUndefined()
  })

  test('with the keyboard alone, a user of the console can find a queue, open it and pause it', async () => {
    await go(page, 'queues')
    await seen(page, '151 queues')
    await page.keyboard.press('/')
    await page.keyboard.type('orders')
    await seen(page, '1 queue')
    await tabTo(page, 'orders/eu')
    await page.keyboard.press('Enter')
    await seen(page, 'nightly')
    await tabTo(page, 'Pause')
    await page.keyboard.press('Enter')
    await seen(page, 'Pause deliveries?')
    await tabTo(page, 'Pause')
    await page.keyboard.press('Enter')
    await seen(page, 'Workers get no new messages.')
    await page.keyboard.press('Escape')
    await seen(page, 'paused')
    expect(await focused(page)).toBe('Resume')
  })

  test('the console pauses a key, lists its hold, and ends it', async () => {
    await go(page, 'queue?queue=tenant-1&key=ann')
    for (const name of ['Pause this key', 'Resume']) {
      await page.getByRole('button', { name }).click()
      await page.getByRole('dialog').getByRole('button', { name }).click()
      await (name === 'Resume'
        ? page.getByText('when resumed').waitFor({ state: 'detached' })
        : seen(page, 'when resumed'))
      await page.keyboard.press('Escape')
    }
    expect(await client.queue(defineQueue('tenant-1')).stats()).not.toHaveProperty('holds')
  })

  test('the console renders only the visible rows of a long list, and an update leaves the focus where it is', async () => {
    await go(page, 'queues?sort=queue')
    await seen(page, '151 queues')
    await page.getByRole('link', { name: 'tenant-0', exact: true }).focus()
    await client.queue(defineQueue('tenant-0')).sendAll([1, 2, 3])
    await page.getByRole('row', { name: /^tenant-0 .* 4 / }).waitFor({ timeout: TIMEOUT_MS })
    expect(await focused(page)).toBe('tenant-0')
    expect(await page.getByRole('row').count()).toBeLessThan(100)
  })

  test('behind a proxy that delays the live stream, the console polls for changes instead, and requests only URLs below the path of the proxy', async () => {
    const proxy = await PathProxy.open(site.urlOf('n1'), '/ops/troupe', '/api/live')
    const other = await site.visit('queues', proxy.url)
    await seen(other, 'Every 2 s')
    await seen(other, '151 queues')
    expect(proxy.requests.some((url) => url.startsWith('/ops/troupe/api/queues'))).toBe(true)
    expect(proxy.requests.filter((url) => !url.startsWith('/ops/troupe') || url.includes(site.token))).toEqual([])
    await other.context().close()
    await proxy.close()
  })

  test('while the console is open, a page of another site reads and changes nothing by fetch, form, script, WebSocket or its own host name', async () => {
    await using server = createServer((_, response) => response.end('another site')).listen(0, '127.0.0.1')
    await once(server, 'listening')
    const other = await page.context().newPage()
    await other.goto(`http://localhost:${(server.address() as AddressInfo).port}/`)
    const url = site.urlOf('n1')
    const pause = `${url}api/queue/pause?queue=untouched`
    const queue = client.queue(defineQueue('untouched'))
    await queue.send(1)
    const outcomes = await other.evaluate(`Promise.all([
      fetch('${url}api/queues').then(() => 'read', () => 'refused'),
      fetch('${pause}', { method: 'POST', headers: { authorization: 'Bearer ${site.token}' } })
        .then(() => 'sent', () => 'refused'),
      new Promise((resolve) => Object.assign(new WebSocket('${url.replace('http', 'ws')}api/live?get=queues'),
        { onopen: () => resolve('opened'), onerror: () => resolve('refused') })),
      new Promise((resolve) => document.head.append(Object.assign(document.createElement('script'),
        { src: '${url}api/queues', onload: () => resolve('loaded'), onerror: () => resolve('refused') }))),
    ])`)
    expect(outcomes).toEqual(['refused', 'refused', 'refused', 'refused'])
    await other.setContent(`<form method="post" action="${pause}"><button>Send</button></form>`)
    const [posted] = await Promise.all([other.waitForResponse(pause), other.getByRole('button').click()])
    expect(posted.status()).toBe(403)
    expect((await other.goto(url.replace('127.0.0.1', REBOUND)))?.status()).toBe(403)
    expect(await other.evaluate(`fetch('/api/queues').then(({ status }) => status)`)).toBe(401)
    expect(await queue.stats()).toMatchObject({ isPaused: false })
    await other.close()
    server.closeAllConnections()
    await queue.delete()
  })

  test('a user of the console follows a cause to a dead child, sees its flow, adds a copy and removes it', async () => {
    const [books, pages] = [defineQueue('books'), defineQueue<string>('pages', { maxAttempts: 1 })]
    await client.queue(books).sendFlow('atlas', (children) => {
      for (const name of ['cover', 'page 1', 'page 2', `index ${'x'.repeat(100_000)}`]) children.send(pages, name)
    })
    const worker = client.queue(pages).work(({ value }, context) => {
      if (value !== 'cover') throw new RangeError(`no font for ${value.slice(0, 6)}`)
      context.result('painted')
    })
    await expect
      .poll(() => client.queue(pages).stats(), { timeout: TIMEOUT_MS })
      .toMatchObject({ dead: 3, waiting: 0, leased: 0 })
    await worker.close()
    await load(page, 'queue?queue=pages&state=dead')
    await seen(page, 'RangeError')
    expect(await page.getByText('no font').count()).toBe(0)
    await press(page, 'Show payloads and errors')
    await page.getByRole('cell', { name: /^"index x{200,300}…$/ }).waitFor({ timeout: TIMEOUT_MS })
    await press(page, 'RangeError: no font for page …')
    await seen(page, 'Send back 2')
    await page.getByRole('table', { name: 'Messages' }).getByRole('link').first().click()
    for (const text of ['1 of 4 children done', '"painted"', 'because all attempts have failed']) await seen(page, text)
    await press(page, 'Add a copy')
    await page.getByLabel('Value as JSON').fill('"page 3"')
    await press(page, 'Add a copy')
    await press(page, 'Close')
    await press(page, 'Remove')
    await press(page, 'Remove')
    await seen(page, 'The queue does not have this message.')
    expect(await client.queue(pages).stats()).toMatchObject({ waiting: 1, dead: 2 })
    expect(errors).toEqual([])
  })

  test('the console shows the state and the timers of an entity, and no page is wider than a phone', async () => {
    const cart = defineEntity('cart', {
      state: () => ({ note: SCRIPT }),
      handlers: { keep: (self): void => self.setTimer('remind', { handler: 'keep', cron: '0 4 * * *' }) },
    })
    const shop = await open({ connect: site.cluster.addresses, entities: [cart] })
    await shop.entity(cart, 'ann').keep()
    const phone = await site.visit('entities')
    await phone.setViewportSize({ width: 390, height: 844 })
    for (const name of ['cart', 'ann']) await phone.getByRole('link', { name }).click({ timeout: TIMEOUT_MS })
    for (const text of ['0 4 * * *', 'stolen']) await seen(phone, text)
    for (const [place, text] of [
      ['overview', 'Fullest queues'],
      ['queue?queue=orders%2Feu&state=dead', 'nightly'],
      ['map?map=people&key=ann', 'account'],
      ['queues?filter=orders', 'orders/eu'],
    ] as const) {
      await go(phone, place)
      await seen(phone, text)
      expect(await phone.evaluate('document.documentElement.scrollWidth')).toBeLessThanOrEqual(390)
    }
    expect((await phone.getByRole('rowheader').boundingBox())?.width).toBeGreaterThan(50)
    await phone.context().close()
    await shop.close()
  })

  test('a user of the console runs a schedule now, and finds its message with the result in the history', async () => {
    const reports = defineQueue<string>('reports', { history: true })
    const worker = client.queue(reports).work(({ value }, context) => context.result(`report on ${value}`))
    await client.queue(reports).request('coffee', { timeout: TIMEOUT_MS })
    await client.schedule(reports, 'yearly', { every: 365 * 86_400_000 }, { value: 'tea' })
    await go(page, 'queue?queue=reports&state=history')
    for (const name of ['Run now', 'Run now', 'Close']) await press(page, name)
    const links = page.getByRole('table', { name: 'Finished messages' }).getByRole('link')
    await expect.poll(() => links.count(), { timeout: TIMEOUT_MS }).toBe(2)
    await page.getByLabel('Search').fill('COFFEE')
    await expect.poll(() => links.count(), { timeout: TIMEOUT_MS }).toBe(1)
    await links.click()
    for (const text of ['"report on coffee"', '"coffee"', 'Finished']) await seen(page, text)
    await worker.close()
  })

  test("the console's audit tells a refused write from one that was done", async () => {
    const headers = { authorization: `Bearer ${site.token}`, 'content-type': 'application/json' }
    for (const condition of ['', '&ifRevision=0'])
      await fetch(`${site.urlOf('n1')}api/value?map=prices&key=tea${condition}`, { method: 'PUT', headers, body: '5' })
    await go(page, 'audit?filter=prices')
    const outcomes = (): Promise<string[]> => page.locator('main .state').allTextContents()
    await expect.poll(outcomes, { timeout: TIMEOUT_MS }).toEqual(['CONFLICT', 'done'])
  })

  test('when a node is killed, an open page of the console says so, and a screen reader announces it once', async () => {
    await go(page, 'overview')
    await seen(page, 'All 3 nodes are up.')
    const told = await page.getByRole('status').textContent()
    expect(told).not.toContain('n3')
    await site.cluster.process('n3').end('SIGKILL')
    await seen(page, 'n3 is down. Every shard has a leader.')
    const region = page.getByRole('status').getByText('n3 is down. Every shard has a leader.')
    await region.waitFor({ state: 'attached', timeout: TIMEOUT_MS })
    await seen(page, 'Accepted by n1, n2')
    const accepted = page.getByRole('table', { name: 'Calls that these nodes accept' }).locator('tbody tr > *')
    await expect.poll(() => accepted.allTextContents()).toEqual(['yes', 'yes', 'yes', 'yes'])
  })

  test('when the server refuses its token, the console stops all requests and asks for another token', async () => {
    await go(page, 'overview')
    await seen(page, 'Every shard has a leader.')
    await page.goto(new URL('#token=wrong.one', page.url()).href)
    await seen(page, 'The token belongs to another cluster, or is incomplete.')
    const requests: string[] = []
    page.on('request', (request) => requests.push(request.url()))
    await page.getByLabel('Token').fill(site.token)
    expect(requests).toEqual([])
    await page.getByRole('button', { name: 'Open the console' }).click()
    await seen(page, 'Every shard has a leader.')
  })
})
