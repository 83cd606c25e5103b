import assert from 'node:assert/strict'
import type { Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import {
  defineEntity,
  defineQueue,
  defineTopic,
  defineWorkflow,
  fixedDelay,
  open,
  type Troupe,
} from '../../src/entry/index.ts'
import { until } from '../process/os-process.ts'
import { browserPath, load, Site } from './site.ts'
import { go, press, seen, TIMEOUT_MS } from './steps.ts'

const POLL = { timeout: TIMEOUT_MS }
const FAILURES = 24

const never = (): Promise<never> => new Promise(() => {})
const fail = (): Promise<never> => Promise.reject(new Error('not now'))

const sleeper = defineWorkflow('sleeper', (run) => run.sleep('800d'))
const backoff = defineWorkflow('backoff', (run) => run.step('charge', fail, { retry: fixedDelay(3_600_000) }))
const slow = defineWorkflow('slow', (run) => run.step('render', never))
const many = defineWorkflow('many', (run) => Promise.all(Array.from({ length: 12 }, (_, at) => run.signal(`s${at}`))))
const large = defineWorkflow('large', (run) => run.step('export', () => `rows: ${'x'.repeat(1_500_000)}`))
const racer = defineWorkflow('racer', async (run) => {
  await run.race({ bid: run.step('bid', never), closed: run.sleep(200) })
  await run.race({ nap: run.child(sleeper, undefined), woken: run.sleep(200) })
  await run.race({ late: run.step('late', never), over: run.sleep(200) })
})

let nextAttempt = Promise.withResolvers<void>()
const stubborn = defineWorkflow('stubborn', (run) =>
  run.step('call', ({ attempt }) => (attempt > FAILURES ? nextAttempt.promise.then(fail) : fail()), {
    retry: fixedDelay(1),
    maxAttempts: 1000,
  }),
)

let isBroken = true
const meter = defineEntity('meter', {
  state: () => ({ readings: 0 }),
  timerAttempts: 1,
  handlers: {
    begin: (self, cron: string): void => self.setTimer('read', { cron }),
    read: (self): void => {
      if (isBroken) throw new Error('no signal')
      self.state.readings++
    },
    count: (self) => [self.state.readings, ...self.timers],
  },
})

describe.skipIf(browserPath === undefined)('the console shows what exists', () => {
  let site: Site
  let troupe: Troupe
  let page: Page
  const errors: string[] = []

  const row = (name: string | RegExp): Promise<void> => page.getByRole('row', { name }).first().waitFor()
  const figure = (name: string) => () => page.locator('.figures div', { hasText: name }).locator('dd').textContent()

  beforeAll(async () => {
    site = await Site.open(1)
    const workflows = [sleeper, backoff, slow, many, large, racer, stubborn]
    troupe = await open({ connect: site.cluster.addresses, workflows, entities: [meter] })
    page = await site.visit()
    page.on('pageerror', (error) => errors.push(error.message))
  })

  afterEach(() => assert.deepEqual(errors.splice(0), []))

  afterAll(async () => {
    for (const workflow of [slow, stubborn])
      await troupe
        ?.workflow(workflow.name)
        .run('a')
        .kill()
        .catch(() => false)
    await troupe?.close()
    await site?.close()
  })

  test('a queue with only a schedule or a worker has its row and its page', async () => {
    await troupe.schedule(defineQueue('planned'), 'yearly', { every: '365d' }, { value: 1 })
    troupe.queue(defineQueue('staffed')).work(() => undefined)
    await go(page, 'queues')
    await row(/^staffed running/)
    await page.getByRole('link', { name: 'planned' }).click()
    await page.getByRole('button', { name: 'Run now' }).waitFor()
    await go(page, 'queue?queue=staffed')
    await expect.poll(() => page.getByRole('table', { name: 'Workers' }).count(), { timeout: TIMEOUT_MS }).toBe(1)
  })

  test('a lock names who waits for it', async () => {
    await troupe.lock('nightly-import-of-all-invoices', { value: 'ann' })
    for (const value of ['bob', 'eve'])
      void troupe.lock('nightly-import-of-all-invoices', { value, timeout: Infinity }).catch(() => undefined)
    await go(page, 'locks')
    await expect(row(/ann .* 2 bob, eve/)).resolves.toBeUndefined()
  })

  test('a finished flow shows its dead child, and the child names its flow', async () => {
    const [books, pages] = [defineQueue('books', { history: true }), defineQueue<number>('pages', { maxAttempts: 1 })]
    const flow = await troupe.queue(books).sendFlow('atlas', (children) => {
      for (const number of [1, 2]) children.send(pages, number, { ifDead: 'continue' })
    })
    troupe.queue(pages).work(({ value }) => value === 1 || fail())
    troupe.queue(books).work(() => undefined)
    await go(page, `message?queue=books&id=${flow.id}`)
    await expect(seen(page, 'only its dead letters are known: 1')).resolves.toBeUndefined()
    await page
      .getByRole('row', { name: /2 pages dead letter .* not now/ })
      .getByRole('link')
      .last()
      .click()
    await row(`books done ${flow.id}`)
  })

  test('a topic shows its newest records with their headers, in whatever partition they lie', async () => {
    const topic = troupe.topic(defineTopic('clicks', { partitions: 8 }))
    let key = 'ann'
    while ((await topic.publish(0, { key })).partition === 0) key += 'n'
    await topic.publish('newest', { key, headers: { tenant: 'acme' } })
    await topic.reset('analytics-of-the-shop', 'earliest')
    await go(page, 'topic?topic=clicks')
    await press(page, 'Show payloads')
    for (const text of ['"newest"', 'tenant: acme']) await expect(seen(page, text)).resolves.toBeUndefined()
  })

  test('a run shows until when it sleeps or backs off, which step it executes, and its unread signal', async () => {
    const runs = await Promise.all(
      [sleeper, backoff, slow].map(({ name }) => troupe.workflow(name).start(undefined, { id: 'a' })),
    )
    await runs[0]?.signal('wake')
    await go(page, 'run?workflow=sleeper&id=a')
    await seen(page, /sleep, until \d+ \w+ 2\d\d\d, /)
    await row('signal wake unread')
    await go(page, 'run?workflow=backoff&id=a')
    await expect(seen(page, /step 'charge', next attempt at \d/)).resolves.toBeUndefined()
    await go(page, 'run?workflow=slow&id=a')
    await page.locator('.facts div', { hasText: 'Executes' }).getByText("step 'render'").waitFor()
    await row('step render running')
  })

  test('a run says where its list of waits stops, and when no program tells its open calls', async () => {
    await troupe.workflow(many).start(undefined, { id: 'a' })
    await go(page, 'run?workflow=many&id=a')
    await seen(page, 'This list stops at 10.')
    const left = defineWorkflow('left', (run) => run.step('render', never))
    const program = await open({ connect: site.cluster.addresses, workflows: [left] })
    await program.workflow(left).start(undefined, { id: 'a' })
    await go(page, 'run?workflow=left&id=a')
    await row('step render running')
    await program.close()
    await expect(seen(page, 'No program answers for this run')).resolves.toBeUndefined()
  })

  test('a run counts each failure of a step, and its timeline stays at a new attempt', async () => {
    await troupe.workflow(stubborn).start(undefined, { id: 'a' })
    await go(page, 'run?workflow=stubborn&id=a')
    await expect.poll(figure('Failures'), POLL).toBe(`${FAILURES}`)
    const link = await page.getByRole('link', { name: 'run started' }).elementHandle()
    const attempt = nextAttempt
    nextAttempt = Promise.withResolvers()
    attempt.resolve()
    await expect.poll(figure('Failures'), POLL).toBe(`${FAILURES + 1}`)
    expect(await link?.evaluate(({ isConnected }) => isConnected)).toBe(true)
  })

  test('the losers of races are cancelled, each has its row, and none counts as a failure', async () => {
    await (await troupe.workflow(racer).start(undefined, { id: 'a' })).result()
    await go(page, 'run?workflow=racer&id=a')
    for (const name of [/^step bid cancelled/, /^child sleeper (cancelled|left open)/, /^step late cancelled/])
      await row(name)
    expect([await figure('Failures')(), await page.locator('main .state.bad').count()]).toEqual(['0', 0])
    expect(await page.getByText('attempts').count()).toBe(0)
  })

  test('a run shows the beginning of a large result', async () => {
    await (await troupe.workflow(large).start(undefined, { id: 'a' })).result()
    await go(page, 'run?workflow=large&id=a&call=step+1+export')
    await page.getByRole('region', { name: 'Call' }).getByText('"rows: xxx').waitFor()
    await page.locator('.contents').getByText('Result').click()
    await page.locator('.contents').getByText('"rows: xxx').waitFor()
    await expect(seen(page, 'This is the beginning of a value of 1.5 MB.')).resolves.toBeUndefined()
  })

  test('an entity shows its failed cron timer, and Retry runs the handler once', async () => {
    const [entity, timers] = [troupe.entity(meter, 'a'), troupe.queue(meter.timers)]
    await entity.begin('0 0 29 2 *')
    const failed: string[] = []
    for (const dead of [1, 2]) {
      const [{ id = '' } = {}] = await Array.fromAsync(timers.peek({ state: 'delayed' }))
      await timers.move(id, { at: Date.now() })
      await until(async () => (await timers.stats()).dead === dead)
      failed.push(id)
    }
    isBroken = false
    await go(page, `message?${new URLSearchParams({ queue: timers.name, id: `${failed[0]}` })}`)
    for (const name of ['Retry', 'Retry']) await press(page, name)
    await expect(seen(page, 'this dead letter would run nothing')).resolves.toBeUndefined()
    await press(page, 'Cancel')
    await go(page, 'entity?entity=meter&id=a')
    await row(/^read failed .* 29 2 \* .* [1-9] /)
    await press(page, 'Retry')
    await press(page, 'Retry')
    await expect.poll(() => entity.count(), POLL).toEqual([1, 'read'])
    await expect.poll(() => timers.stats(), POLL).toMatchObject({ dead: 1, waiting: 0, leased: 0, delayed: 1 })
    await page.keyboard.press('Escape')
  })

  test.each([
    ['queues', 'Dead letters'],
    ['locks', 'nightly-import'],
    ['topic?topic=clicks', 'analytics-of-the-shop'],
  ])('on a phone, the tables of the page %s need no scrolling sideways', async (place, text) => {
    await troupe.queue(defineQueue('password-reset-emails')).send(1)
    await page.setViewportSize({ width: 390, height: 844 })
    await load(page, place)
    await page.getByText(text).first().click()
    const hidden = await page
      .locator('.broad')
      .evaluateAll((all) => all.map((box) => box.scrollWidth - box.clientWidth))
    expect(new Set(hidden)).toEqual(new Set([0]))
  })
})
