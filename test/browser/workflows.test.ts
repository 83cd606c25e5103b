import assert from 'node:assert/strict'
import type { Locator, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import { defineWorkflow, fixedDelay, open, type RunHandle, type RunStatus, type Troupe } from '../../src/entry/index.ts'
import { until } from '../process/os-process.ts'
import { auction, voucher } from '../unit/tool/workflows.ts'
import { SCRIPT } from './data.ts'
import { browserPath, Site } from './site.ts'

/** A limit that ends tests which would otherwise wait for ever. */
const TIMEOUT_MS = 180_000
/** More events than the console loads with one request. */
const MANY = 10_500

const parcel = defineWorkflow('parcel', (run) => run.step('print', () => 'label'))

const order = defineWorkflow('order', async (run, input: unknown) => {
  await run.step('reserve', () => input, { undo: () => undefined })
  await run.step('charge', ({ attempt }) => (attempt === 1 ? Promise.reject(new Error(SCRIPT)) : 'paid'), {
    retry: fixedDelay(1),
  })
  await run.sleep(1)
  await run.child(parcel, undefined, { id: run.id })
  run.progress(SCRIPT)
  return run.signal(SCRIPT)
})

const sender = defineWorkflow('sender', (run) => run.detach(parcel, undefined))

let isBankOpen = false

const refund = defineWorkflow('refund', async (run) => {
  const undo = (): unknown => isBankOpen || Promise.reject(new Error('the bank is closed'))
  await run.step('pay', () => undefined, { undo, retry: fixedDelay(1) })
  throw new Error('sold out')
})

const invoice = defineWorkflow('invoice', (run) =>
  run.step('send', () => isMailUp || Promise.reject(Object.assign(new Error('no mail'), { status: 503 })), {
    maxAttempts: 1,
  }),
)
let isMailUp = false

const bulk = defineWorkflow('bulk', async (run) => {
  for (let done = 0; done < MANY; done += 500)
    await Promise.all(Array.from({ length: 500 }, () => run.step('copy', () => undefined)))
  return run.step('report', () => `${'x '.repeat(400_000)}the end`)
})

const rounds = defineWorkflow('rounds', async (run, round: number) => {
  await run.step(`round ${round}`, () => undefined)
  await run.signal('next')
  return run.continueAsNew(round + 1)
})

describe.skipIf(browserPath === undefined)("the console's pages of workflows", () => {
  let site: Site
  let troupe: Troupe
  let page: Page
  const errors: string[] = []

  const go = (place: string): Promise<unknown> => page.goto(new URL(`#/${place}`, page.url()).href)
  const button = (name: string): Locator => page.getByRole('button', { name, exact: true })
  const seen = (text: string): Promise<void> => page.locator('main').getByText(text).first().waitFor()
  const cells = (table: string): Locator => page.getByRole('table', { name: table }).getByRole('rowheader')
  const shows = (table: string, names: readonly string[]): Promise<void> =>
    expect.poll(() => cells(table).allTextContents(), { timeout: TIMEOUT_MS }).toEqual(names)

  async function confirm(name: string, result: string): Promise<void> {
    await page.getByRole('dialog').getByRole('button', { name, exact: true }).click()
    await page.getByRole('dialog').getByText(result).waitFor()
    await page.keyboard.press('Escape')
  }

  /** Starts an order, and shows it when it waits for its signal. */
  async function showOrder(id: string): Promise<RunHandle> {
    const run = await troupe.workflow(order).start({ note: SCRIPT }, { id })
    await go(`run?${new URLSearchParams({ workflow: 'order', id })}`)
    await page.getByRole('link', { name: `signal ${SCRIPT}` }).waitFor()
    return run
  }

  beforeAll(async () => {
    site = await Site.open(1)
    troupe = await open({
      connect: site.cluster.addresses,
      workflows: [order, parcel, sender, refund, bulk, rounds, voucher, invoice, auction],
    })
    page = await site.visit('workflows')
    page.setDefaultTimeout(TIMEOUT_MS)
    page.on('pageerror', (error) => errors.push(error.message))
  })

  afterEach(async () => {
    assert.deepEqual(errors.splice(0), [])
    assert.notEqual(await page.title(), 'stolen')
  })

  afterAll(async () => {
    await troupe?.close()
    await site?.close()
  })

  test('without any run, the console says how to start one, and says so when a run does not exist', async () => {
    await seen('There is no run yet.')
    await seen(`connect: ['${site.cluster.addresses[0]}']`)
    await go('run?workflow=order&id=none')
    await seen('NOT_FOUND')
    expect(await button('Kill').count()).toBe(0)
  })

  test('the console counts runs, says that no program executes a workflow, and filters and pages the runs', async () => {
    const orphan = troupe.workflow(defineWorkflow('orphan', async () => undefined))
    const ids = Array.from({ length: 52 }, (_, at) => `o-${at + 10}`)
    for (const id of ids) await orphan.start(undefined, { id })
    await (await troupe.workflow(parcel).start(undefined, { id: SCRIPT })).result()
    await go('workflows')
    await page.getByRole('row', { name: /^parcel 1 program .* 1 completed/ }).waitFor()
    await page.getByRole('row', { name: 'orphan no program' }).getByRole('link', { name: '52 queued' }).click()
    await shows('Runs', ids.slice(2).reverse())
    await button('Next page').click()
    await shows('Runs', ['o-11', 'o-10'])
    await page.getByRole('combobox', { name: 'Workflow' }).selectOption('Any')
    await page.getByRole('group', { name: 'State' }).getByText('Completed').click()
    await shows('Runs', [SCRIPT])
    await page.getByLabel('Started before').fill('2001-01-01T09:00')
    await seen('No run fits.')
    expect(new URL(page.url()).hash).toBe(`#/workflows?state=completed&until=${Date.UTC(2001, 0, 1)}`)
    await page.reload()
    expect(await page.getByLabel('Started before').inputValue()).toBe('2001-01-01T09:00')
    await page.getByRole('combobox', { name: 'Workflow' }).selectOption('orphan')
    await page.getByLabel('Id', { exact: true }).fill('o-12')
    await page.keyboard.press('Enter')
    await seen('The run waits for a program')
  })

  test('the timeline of a run has a row for each call, and the keyboard opens its attempts as plain text', async () => {
    await showOrder('first')
    await shows('Timeline', [
      'run started',
      'step reserve',
      'step charge',
      'sleep ',
      'child parcel',
      `signal ${SCRIPT}`,
    ])
    await seen(`signal '${SCRIPT}'`)
    await page.getByRole('row', { name: 'step charge done 2 attempts' }).getByRole('link').press('Enter')
    const details = page.getByRole('region', { name: 'Call' })
    await details.getByText('"paid"').waitFor()
    await details.locator('summary', { hasText: 'Attempt 1 failed' }).press('Enter')
    await details.getByText(`Error: ${SCRIPT}`).waitFor()
    await details.getByRole('button', { name: 'Close' }).press('Enter')
    expect(await page.evaluate('document.activeElement.textContent')).toBe('step charge')
    expect(await page.getByText('"note"').count()).toBe(0)
    await page.getByText('Input').click()
    await seen('"note"')
    await page.getByRole('group', { name: 'Show' }).getByText('Failures').click()
    await shows('Timeline', ['step charge'])
  })

  test('the console links a parent and its child, and keeps them apart although they have the same id', async () => {
    await showOrder('family')
    await page.getByRole('link', { name: 'family' }).click()
    await shows('Timeline', ['run started', 'step print', 'run ended'])
    await seen('Parent')
    await page.getByRole('link', { name: 'family' }).click()
    await page.getByRole('link', { name: 'step reserve' }).waitFor()
    expect(await cells('Timeline').allTextContents()).not.toContain('step print')
  })

  test('the console links a run to its detached child and to its trace', async () => {
    let status: RunStatus | undefined
    // A program traces only some of its calls.
    await until(async () => {
      status = await (await troupe.trace('send', () => troupe.workflow(sender).start(undefined))).status()
      return status?.traceId !== undefined
    }, TIMEOUT_MS)
    await go(`run?workflow=sender&id=${status?.id}`)
    const trace = page.getByRole('link', { name: `${status?.traceId}` })
    expect(await trace.getAttribute('href')).toBe(`#/trace?id=${status?.traceId}`)
    await page.getByRole('row', { name: 'child parcel detached' }).getByRole('link').click()
    await page.getByRole('region', { name: 'Call' }).getByRole('link').click()
    await page.getByRole('link', { name: 'step print' }).waitFor()
  })

  test('the console sends a signal only with valid JSON, shows the result, and forks from a step', async () => {
    const run = await showOrder('signalled')
    await button('Send a signal').click()
    expect(await page.getByLabel('Name of the signal').inputValue()).toBe(SCRIPT)
    await page.getByLabel('Value as JSON').fill('1, "name": "other"')
    await seen('This is not JSON.')
    expect(await page.getByRole('dialog').getByRole('button', { name: 'Send a signal' }).isDisabled()).toBe(true)
    await page.getByLabel('Value as JSON').fill('{"by": {"$bigint": "7"}}')
    await confirm('Send a signal', 'The signal is stored.')
    expect(await run.result()).toEqual({ by: 7n })
    await page.getByText('Result').click()
    await seen('"$bigint": "7"')
    await page.getByRole('link', { name: 'step reserve' }).click()
    await button('Fork from this step').click()
    await page.getByLabel('Id of the new run').fill('again')
    await page.getByRole('dialog').getByRole('button', { name: 'Fork from this step' }).click()
    await page.getByRole('heading', { name: 'again' }).waitFor()
    await page.getByRole('link', { name: 'step reserve' }).waitFor()
  })

  test('the console cancels and kills a run only after a question, and shows the undo steps', async () => {
    const cancelled = await showOrder('cancelled')
    expect(await button('Resume').count()).toBe(0)
    await button('Cancel the run').click()
    await button('Keep the run').click()
    expect((await cancelled.history()).map(({ type }) => type)).not.toContain('cancel')
    await button('Cancel the run').click()
    await confirm('Cancel the run', 'The run is told to stop.')
    await page.getByRole('row', { name: 'undo reserve done' }).waitFor()
    await page.getByRole('status').getByText('The state of the run is now: cancelled.').waitFor({ state: 'attached' })
    expect(await page.getByRole('button', { name: /signal|Resume|Cancel|Kill/ }).count()).toBe(0)
    for (const [step, forks] of [
      ['reserve', 1],
      ['charge', 0],
    ] as const) {
      await page.getByRole('link', { name: `step ${step}` }).click()
      await page.getByRole('heading', { name: step }).waitFor()
      expect(await button('Fork from this step').count()).toBe(forks)
    }
    const killed = await showOrder('killed')
    await button('Kill').click()
    await confirm('Kill', 'The run is killed.')
    expect(await killed.status()).toMatchObject({ state: 'killed' })
  })

  test('the console retries the failed runs of a workflow, and shows the progress', async () => {
    const runs = await Promise.all([1, 2, 3].map((id) => troupe.workflow(invoice).start(undefined, { id: `${id}` })))
    await Promise.allSettled(runs.map((run) => run.result()))
    isMailUp = true
    await go('workflows?name=invoice')
    await button('Retry these runs').click()
    await page.getByLabel('error code').fill('503')
    await page.getByLabel('Runs per second').fill('1')
    await confirm('Retry these runs', '3 runs retried.')
    await seen('Retrying')
    expect(await Promise.all(runs.map((run) => run.result()))).toEqual([true, true, true])
    await go('run?workflow=invoice&id=1')
    await seen('retried')
    for (const run of runs) await run.delete()
  })

  test('the console kills and deletes the runs with a label, and deletes one finished run', async () => {
    const start = (id: string, user: string) => troupe.workflow(rounds).start(1, { id, labels: { user } })
    const [ann, bob] = await Promise.all([start('ann', 'ann'), start('bob', 'bob'), start('ann-2', 'ann')])
    await go('workflows?label=user%3Dann')
    const act = async (name: string, result: string): Promise<void> => {
      await button(name).click()
      await page.getByLabel('Type the name to confirm').fill('user=ann')
      await confirm(name, result)
    }
    await act('Kill these runs', '2 runs killed.')
    await go('run?workflow=rounds&id=ann')
    await button('Delete').click()
    await page.getByRole('dialog').getByRole('button', { name: 'Delete', exact: true }).click()
    await page.getByRole('heading', { name: 'Workflows', level: 1 }).waitFor()
    expect(await ann.status()).toBeUndefined()
    await go('workflows?label=user%3Dann')
    await act('Delete these runs', '1 run deleted.')
    expect([await bob.kill(), await bob.delete()]).toEqual([true, true])
  })

  test('the console shows why a run is stuck, and resumes it', async () => {
    const run = await troupe.workflow(refund).start(undefined, { id: 'stuck' })
    await go('run?workflow=refund&id=stuck')
    await seen('The run needs a person.')
    await seen('the bank is closed')
    isBankOpen = true
    await button('Resume').click()
    await confirm('Resume', 'The run tries again.')
    await expect(run.result()).rejects.toThrow('sold out')
    await seen('sold out')
  })

  test('the timeline begins again when its run goes on with a fresh history', async () => {
    const run = await troupe.workflow(rounds).start(1, { id: 'endless' })
    await go('run?workflow=rounds&id=endless')
    await shows('Timeline', ['run started', 'step round 1', 'signal next'])
    await run.signal('next')
    await shows('Timeline', ['run started', 'step round 2', 'signal next'])
    expect(await page.getByText('Loading events').count()).toBe(0)
  })

  test('the console renders only the visible rows of a long run, and only the beginning of a large value', async () => {
    await (await troupe.workflow(bulk).start(undefined, { id: 'long' })).result()
    await go('run?workflow=bulk&id=long&order=desc')
    await page.getByRole('link', { name: 'step report' }).click()
    expect(await page.getByRole('table').getAttribute('aria-rowcount')).toBe(`${MANY + 4}`)
    expect(await page.getByRole('row').count()).toBeLessThan(100)
    const all = button('Show all 800,009 characters')
    await all.waitFor()
    expect(await page.getByText('the end').count()).toBe(0)
    await all.click()
    await seen('the end')
  })

  test('the console disables the actions on a run for which the token lacks the right', async () => {
    await showOrder('guarded')
    const enabledWith = async (...grants: readonly string[]): Promise<readonly string[]> => {
      await page.goto(new URL(`#token=${await site.tokenWith('read', ...grants)}`, page.url()).href)
      await go('run?workflow=order&id=guarded&call=step+1+charge')
      await button('Fork from this step').waitFor()
      return page.getByRole('button', { name: /signal|Resume|Cancel|Kill|Fork/, disabled: false }).allTextContents()
    }
    expect(await enabledWith('admin:queue', 'admin:workflow:other')).toEqual([])
    await seen('you lack the grants admin:workflow:order, write:workflow:order')
    expect(await enabledWith('write:workflow')).toEqual(['Send a signal'])
    expect(await enabledWith('admin:workflow:ord*')).toEqual([
      'Send a signal',
      'Cancel the run',
      'Kill',
      'Fork from this step',
    ])
  })

  test('a label finds a fork, whose page shows its labels, unread signals, updates and origin as text', async () => {
    const origin = await troupe.workflow(voucher).start(undefined, { id: 'origin' })
    const waits = (run: RunHandle) => until(async () => (await run.status())?.waitsFor[0] === 'until #2')
    await waits(origin)
    const fork = await origin.fork({ from: 'print', id: 'copy', labels: { note: SCRIPT } })
    await waits(fork)
    await fork.signal(SCRIPT)
    await expect(fork.update('break')).rejects.toThrow('broken')
    await go('workflows')
    await page.getByLabel('Label').fill('note')
    await seen('write it as name=value')
    await page.getByLabel('Label').fill(`note=${SCRIPT}`)
    await shows('Runs', ['copy'])
    await page.getByRole('link', { name: 'copy' }).click()
    await seen(`signal '${SCRIPT}' (1)`)
    for (const name of ['until timed out', 'update break received', 'answer break failed', 'until #2 waiting'])
      await page.getByRole('row', { name }).waitFor()
    await page.getByRole('link', { name: 'run forked' }).click()
    await page.getByRole('link', { name: 'origin' }).waitFor()
    await page.getByRole('link', { name: `note=${SCRIPT}` }).click()
    await shows('Runs', ['copy'])
  })

  test('a timeline marks the winner of a race, and its cancelled loser', async () => {
    await (await troupe.workflow(auction).start(undefined, { id: 'lamp' })).result()
    await go('run?workflow=auction&id=lamp')
    await expect.poll(() => page.getByRole('row', { name: /^step bid cancelled/ }).count()).toBe(1)
    await page
      .getByRole('row', { name: /^race closed won/ })
      .getByRole('link')
      .click()
    await seen('Losers')
  })
})
