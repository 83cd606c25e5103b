import type { Page } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { defineActor } from '../../src/api/actor/server/definition.ts'
import { defineMap } from '../../src/api/data/map/map.ts'
import { defineQueue } from '../../src/api/message/queue.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { SCRIPT } from './data.ts'
import { browserPath, Site } from './site.ts'

/** A limit that ends tests which would otherwise wait for ever. */
const LONG_TIMEOUT = { timeout: 180_000 }

describe.skipIf(browserPath === undefined)("the console's view of nodes and programs", () => {
  let site: Site
  let client: Troupe
  let page: Page
  const errors: string[] = []

  beforeAll(async () => {
    site = await Site.open()
    vi.stubEnv('OTEL_RESOURCE_ATTRIBUTES', 'service.name=billing,service.instance.id=pod-7')
    client = await site.cluster.client()
    vi.unstubAllEnvs()
    page = await site.visit()
    page.on('pageerror', (error) => errors.push(error.message))
  })

  afterAll(() => site?.close())

  const go = (place: string): Promise<unknown> => page.goto(new URL(`#/${place}`, page.url()).href)
  const seen = (text: string | RegExp): Promise<void> => page.getByText(text).first().waitFor(LONG_TIMEOUT)
  const press = (name: string): Promise<void> =>
    page.getByRole('link', { name, exact: true }).first().click(LONG_TIMEOUT)
  const rows = (name: string) => async (): Promise<readonly (readonly string[])[]> =>
    (await page.getByRole('table', { name }).locator('tbody tr').allInnerTexts()).map(cells)
  const get = async (path: string): Promise<Response> =>
    fetch(site.urlOf('n1') + path, { headers: { authorization: `Bearer ${site.token}` } })

  test('the page of a node shows its shards, links and latency, and keeps the time range in its address', async () => {
    await press('n2')
    await expect.poll(rows('Links'), LONG_TIMEOUT).toMatchObject([{ 0: 'n1' }, { 0: 'n3' }])
    await expect.poll(rows('Shards'), LONG_TIMEOUT).toContainEqual(expect.arrayContaining(['meta']))
    await page
      .getByRole('figure')
      .filter({ hasText: 'Delay of its engine' })
      .getByText('p99: highest')
      .waitFor(LONG_TIMEOUT)
    await page.getByText('24 h').click()
    expect(page.url()).toContain('#/node?node=n2&minutes=1440')
    await page.getByText('Handlers of its application').waitFor({ ...LONG_TIMEOUT, state: 'detached' })
    await go('node?node=n9')
    await seen('The cluster has no such node.')
    const refused = ['latency?node=n9', 'series?names=x&node=n9', 'latency?minutes=1441', 'latency?subject=queue:a']
    expect(await Promise.all(refused.map(async (path) => (await get(`api/${path}`)).status))).toEqual([
      404, 404, 400, 400,
    ])
  })

  test('the page of a map shows only its own ranges, of keys or of hashes', async () => {
    const [prices, users] = [defineMap('prices', { sharding: 'range' }), defineMap('users', { sharding: 'hash-range' })]
    for (const map of [prices, users]) await client.map(map).set('a', 1, LONG_TIMEOUT)
    await client.cluster.split(prices, SCRIPT, LONG_TIMEOUT)
    await client.cluster.resize(users, 2, LONG_TIMEOUT)
    await go('map?map=prices')
    await expect.poll(rows('Ranges'), LONG_TIMEOUT).toMatchObject([
      { 0: 'the first', 1: SCRIPT },
      { 0: SCRIPT, 1: 'the end' },
    ])
    await go('map?map=users')
    await expect.poll(rows('Ranges'), LONG_TIMEOUT).toMatchObject([{ 0: '0 to 127' }, { 0: '128 to 255' }])
    expect(await rows('Ranges')()).toHaveLength(2)
  })

  test('the lists of maps and of keys flag conflicts, and lead to their values', async () => {
    const notes = client.map(defineMap<string>('notes', { consistency: 'eventual', merge: 'keep-both' }))
    await notes.set('agreed', 'one')
    for (const value of ['milk', 'tea']) await notes.set('todo', value)
    await go('maps')
    await seen('1 key in conflict')
    await press('notes')
    await expect.poll(rows('Keys'), LONG_TIMEOUT).toEqual([
      ['agreed', '"one"'],
      ['todo', expect.stringMatching(/milk|tea/), 'in conflict'],
    ])
    expect(await rows('Keys')()).toHaveLength(2)
    await press('in conflict')
    await seen('milk')
  })

  test('a program has the same name as a worker, as the holder of a lock, and in actors, traces, logs and metrics', async () => {
    const mails = client.queue(defineQueue('mails'))
    mails.work(() => undefined)
    await client.trace('checkout', () => mails.send(1))
    await client.lock('import')
    // An actor that crashes gives the client an event in the log.
    await client.spawn(() => Promise.reject(new Error('no')))
    await client.spawn(defineActor('cart', { state: () => 0, handlers: {} }))
    for (const [place, title] of [
      ['queue?queue=mails', 'Workers'],
      ['locks', 'Held by'],
      ['actors', 'Mailbox'],
      ['traces?filter=billing@pod-7', 'Began'],
      ['logs', 'Module'],
    ] as const) {
      await go(place)
      await seen(title)
      await seen(/^billing@pod-7$/)
    }
    expect((await client.metrics()).body).toContain('troupe_program_info{program="billing@pod-7"} 1')
    expect(await (await get('metrics')).text()).toContain('troupe_program_info{node="n1",program="troupe@n1"} 1')
    expect([errors, await page.title()]).toEqual([[], expect.stringContaining('test')])
  })
})

function cells(row: string): readonly string[] {
  return row.split(/[\t\n]+/).flatMap((cell) => cell.trim() || [])
}
