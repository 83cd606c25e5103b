import { afterAll, expect, onTestFinished, test } from 'vitest'
import { postgres } from '../../src/adapter/postgres/postgres.ts'
import { defineQueue, defineWorkflow, open } from '../../src/entry/index.ts'
import { endAll, freePorts, troupe as run } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'
import { browserPath, launchBrowser } from './site.ts'
import { loseAnswer } from './steps.ts'

/** A limit that ends tests which would otherwise wait for ever. */
const TIMEOUT_MS = 180_000
const SECRET = 'the secret of the console on PostgreSQL'

const mails = defineQueue<string>('mails', { maxAttempts: 1 })
const order = defineWorkflow('order', async (run) => {
  await run.step('charge', () => 'paid')
  return run.signal('shipped')
})

afterAll(endAll)

test.skipIf(browserPath === undefined || Postgres.programs() === undefined)(
  'the console shows queues, dead letters and workflow runs of an application on PostgreSQL',
  async () => {
    const [server, browser, [port]] = await Promise.all([Postgres.start(), launchBrowser(), freePorts(1)])
    onTestFinished(() => server.end())
    const http = `127.0.0.1:${port}`
    const troupe = await open({ driver: postgres(server.address), workflows: [order], http, secret: SECRET })
    onTestFinished(() => troupe.close())
    onTestFinished(() => browser.close())
    const queue = troupe.queue(mails)
    await queue.send('to nobody', { key: 'nobody' })
    const worker = queue.work(() => Promise.reject(new Error('the mailbox is full')))
    await expect.poll(() => queue.stats(), { timeout: TIMEOUT_MS }).toMatchObject({ dead: 1 })
    await worker.close()
    await queue.sendAll(['to ann', 'to bob'])
    await troupe.workflow(order).start(undefined, { id: 'order-7', labels: { customer: 'ann' } })

    const page = await browser.newPage()
    page.setDefaultTimeout(TIMEOUT_MS)
    const errors: unknown[] = []
    page.on('pageerror', (error) => errors.push(error))
    const token = (await run(['token'], { TROUPE_SECRET: SECRET })).stdout.trim()
    const seen = (text: string): Promise<void> => page.locator('main').getByText(text).first().waitFor()
    const follow = (name: string): Promise<void> => page.getByRole('link', { name, exact: true }).first().click()
    const press = (name: string): Promise<void> => page.getByRole('button', { name, exact: true }).last().click()
    const hasNoFailure = async (): Promise<void> => {
      expect(await page.locator('p.failed').allTextContents()).toEqual([])
    }

    await page.goto(`http://${http}/#token=${encodeURIComponent(token)}`)
    await seen('The engine postgres accepts writes.')
    await page.getByRole('row', { name: /mails\s+2\s/ }).waitFor()
    expect(await page.getByRole('navigation').getByRole('link').allTextContents()).not.toContain('Logs')
    await hasNoFailure()

    await follow('mails')
    await seen('2 messages, oldest first')
    await page.locator('label', { hasText: 'Dead letters 1' }).click()
    await press('Show payloads and errors')
    await seen('the mailbox is full')
    await hasNoFailure()
    await press('Send back 1')
    await seen('Send 1 dead letter back to the queue?')
    await press('Send back 1')
    await seen('1 message sent back.')
    await page.keyboard.press('Escape')
    await press('Remove messages')
    await seen('Remove 3 messages for good?')
    await page.keyboard.press('Escape')

    const flow = await troupe
      .queue(defineQueue('digests'))
      .sendFlow('weekly', (children) => children.send(mails, 'to eve'))
    await page.goto(`http://${http}/#/message?queue=digests&id=${flow.id}`)
    await seen('0 of 1 child done')
    await page.getByRole('row', { name: /mails\s+waiting/ }).waitFor()
    await follow('Entities')
    await seen('No entity is stored yet.')

    await follow('Workflows')
    await follow('order-7')
    await seen('charge')
    await seen("signal 'shipped'")
    await hasNoFailure()
    await loseAnswer(page, 'run/signal')
    await press('Send a signal')
    await page.getByLabel('Name of the signal').fill('packed')
    await press('Send a signal')
    await seen('It is safe to repeat it now, in this dialog.')
    await press('Send a signal')
    await press('Close')
    await page.getByRole('row', { name: 'signal packed unread' }).waitFor()
    await seen("signal 'packed' (1)")
    await follow('customer=ann')
    await press('Kill these runs')
    await seen('Kill 1 unfinished run with this label?')
    await page.getByLabel('Type the name to confirm').fill('customer=ann')
    await press('Kill these runs')
    await seen('1 run killed.')
    await press('Close')

    await troupe.schedule(defineQueue('planned'), 'yearly', { every: '365d' }, { value: 1 })
    troupe.queue(defineQueue('staffed')).work(() => undefined)
    await follow('Queues')
    await page.getByRole('row', { name: /^staffed running/ }).waitFor()
    await follow('planned')
    for (const name of ['Run now', 'Run now', 'Close']) await press(name)
    await seen('Waiting 1')

    await troupe.lock('import', { value: 'ann' })
    void troupe.lock('import', { value: 'bob', timeout: Infinity }).catch(() => undefined)
    await follow('Locks')
    await page.getByRole('row', { name: /ann .* 1 bob/ }).waitFor()

    await follow('Audit')
    await seen('POST /api/queue/redrive')
    expect(errors).toEqual([])
  },
)
