import assert from 'node:assert/strict'
import type { Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import { defineMap, defineQueue, defineTopic, defineWorkflow, open, type Troupe } from '../../src/entry/index.ts'
import { until } from '../process/os-process.ts'
import { refunding } from '../unit/tool/workflows.ts'
import { PathProxy } from './proxy.ts'
import { browserPath, load, Site } from './site.ts'
import { button, go, gone, loseAnswer, press, seen, TIMEOUT_MS, tabTo } from './steps.ts'

const POLL = { timeout: TIMEOUT_MS }
const SAFE = 'It is safe to repeat it now, in this dialog.'

const refund = refunding(() => true)
const visit = defineWorkflow('visit', async (run, waits: boolean) => {
  await run.step('greet', () => 1)
  if (waits) await run.signal('leave')
})

const mailer = { isUp: false }
const invoice = defineWorkflow('invoice', (run) =>
  run.step('send', () => (mailer.isUp ? 'sent at last' : Promise.reject(new Error('down'))), { maxAttempts: 1 }),
)

describe.skipIf(browserPath === undefined)('the console', () => {
  let site: Site
  let troupe: Troupe
  let page: Page
  const errors: string[] = []

  beforeAll(async () => {
    site = await Site.open(1)
    troupe = await open({ connect: site.cluster.addresses, workflows: [visit, refund, invoice] })
    page = await site.visit()
    page.on('pageerror', (error) => errors.push(error.message))
  })

  afterEach(async () => {
    await page.unrouteAll({ behavior: 'ignoreErrors' })
    await page.keyboard.press('Escape')
    assert.deepEqual(errors.splice(0), [])
  })

  afterAll(async () => {
    await troupe?.close()
    await site?.close()
  })

  async function confirm(name: string, question: string, text: string): Promise<void> {
    await press(page, name)
    await seen(page, question)
    await page.getByLabel('Type the name to confirm').fill(text)
    await press(page, name)
  }

  async function edit(place: string, text?: string): Promise<void> {
    await go(page, `map?${place}`)
    await press(page, 'Edit')
    if (text !== undefined) await page.getByLabel('Value as JSON').fill(text)
  }

  describe('an action does what its dialog says, once', () => {
    test('a half-filled date blocks the actions on runs, and says why', async () => {
      await (await troupe.workflow(visit).start(false, { labels: { guest: 'eve' } })).result()
      await go(page, 'workflows?label=guest%3Deve')
      await page.getByLabel('Started before').pressSequentially('01022001')
      await seen(page, '“Started before” needs a whole date')
      expect(await button(page, 'Delete these runs').getAttribute('title')).toContain('Started before')
      expect(await page.getByRole('button', { name: 'these runs', disabled: false }).count()).toBe(0)
      await page.getByLabel('Started before').fill('2001-02-01T09:00')
      await press(page, 'Delete these runs')
      for (const text of ['Delete 0 finished runs with this label?', '1 Feb 2001, 09:00:00']) await seen(page, text)
    })

    test('an action on runs shows their number, changes no others, and names those that remain', async () => {
      const labels = { guest: 'ann' }
      const stuck = await troupe.workflow(refund).start(undefined, { labels })
      await (await troupe.workflow(visit).start(false, { labels })).result()
      await until(async () => (await stuck.status())?.state === 'stuck')
      await load(page, 'workflows?label=guest%3Dann')
      await confirm('Cancel these runs', 'Cancel 1 unfinished run with this label?', 'guest=ann')
      await seen(page, '1 run told to stop. Still paused or stuck: 1.')
      await press(page, 'Close')
      await until(async () => (await stuck.status())?.state === 'stuck')
      await press(page, 'Delete these runs')
      await seen(page, 'Delete 1 finished run with this label?')
      const later = await troupe.workflow(visit).start(false, { labels })
      await later.result()
      await page.getByLabel('Type the name to confirm').fill('ann')
      await seen(page, 'Type exactly “guest=ann”.')
      await page.getByLabel('Type the name to confirm').fill('guest=ann')
      await press(page, 'Delete these runs')
      await seen(page, '1 run deleted. Not finished at the count, and so still there: 1.')
      expect(await later.status()).toMatchObject({ state: 'completed' })
    })

    test('a message is added once, although its answer was lost and its dialog was closed', async () => {
      const queue = troupe.queue(defineQueue('payments'))
      await queue.send('first')
      await go(page, 'queue?queue=payments')
      await loseAnswer(page, 'messages')
      const add = async (outcome: string | RegExp): Promise<void> => {
        await press(page, 'Add a message')
        await page.getByLabel('Value as JSON').fill('"pay"')
        await page.getByLabel('Delay, if').fill('5')
        await seen(page, 'Enter a time with its unit')
        await page.getByLabel('Delay, if').fill('5h')
        await press(page, 'Add a message')
        await seen(page, outcome)
        await page.keyboard.press('Escape')
      }
      await add(SAFE)
      await add('The earlier click has succeeded.')
      expect(await queue.stats()).toMatchObject({ delayed: 1 })
      await add(/^Message \S+ was added/)
      expect(await queue.stats()).toMatchObject({ delayed: 2 })
    })

    test('a schedule fires once, a signal comes once and a fork begins once, although their answers were lost', async () => {
      const reports = defineQueue('reports')
      await troupe.queue(reports).send(0, { delay: '1h' })
      await troupe.schedule(reports, 'yearly', { every: '366d' }, { value: 1 })
      const run = await troupe.workflow(visit).start(true, { id: 'patient' })
      const repeat = async (name: string, path: string, fill?: () => Promise<void>): Promise<void> => {
        await loseAnswer(page, path)
        await press(page, name)
        await fill?.()
        await press(page, name)
        await seen(page, SAFE)
        await press(page, name)
        await gone(page, SAFE)
        await page.locator('[aria-busy=true]').waitFor({ state: 'detached' })
        await page.keyboard.press('Escape')
      }
      await go(page, 'queue?queue=reports')
      await repeat('Run now', 'schedule/trigger')
      expect(await troupe.queue(reports).stats()).toMatchObject({ waiting: 1 })
      await go(page, 'run?workflow=visit&id=patient&call=step+1+greet')
      await repeat('Send a signal', 'run/signal', () => page.getByLabel('Name of the signal').fill('hello'))
      expect((await run.history()).filter(({ type }) => type === 'signal')).toHaveLength(1)
      await repeat('Fork from this step', 'run/fork')
      await page.getByRole('heading', { name: 'patient-fork' }).waitFor()
    })

    test('a copy has the headers, the priority and the exact numbers of its original, and a flow has no copy', async () => {
      const queue = troupe.queue(defineQueue('letters'))
      const options = { key: 'ann', headers: { tenant: 'acme' }, priority: 7, maxAttempts: 2, retry: 500 }
      const { id } = await queue.send({ size: 2 ** 60 }, options)
      await go(page, `message?queue=letters&id=${id}`)
      for (const name of ['Add a copy', 'Add a copy', 'Close']) await press(page, name)
      const all = await Array.fromAsync(queue.peek({ state: 'waiting' }), ({ key, value, priority, headers }) => {
        const { traceparent: _trace, 'troupe-steps': _steps, ...own } = headers
        return { key, value, priority, own }
      })
      expect(all).toEqual([all[0], all[0]])
      const flow = await queue.sendFlow('all', (children) => children.send(defineQueue('parts'), 1))
      await go(page, `message?queue=letters&id=${flow.id}`)
      await seen(page, '0 of 1 child done')
      expect(await button(page, 'Add a copy').isDisabled()).toBe(true)
      expect(await button(page, 'Add a copy').getAttribute('title')).toContain('without children')
    })

    test('a new time to live alone does not reach a value that the user has not seen', async () => {
      const sessions = troupe.map(defineMap('sessions'))
      await sessions.set('ann', 'seen')
      await edit('map=sessions&key=ann')
      await sessions.set('ann', 'unseen', { ttl: '7d' })
      await page.getByRole('combobox', { name: 'Expires' }).selectOption('after')
      await page.getByLabel('Time to live').fill('20s')
      await press(page, 'Save')
      await seen(page, 'Somebody else has changed this key')
      expect((await sessions.get('ann'))?.ttl).toBeGreaterThan(86_400_000)
    })

    test('a deletion does not reach a value that came while its dialog was open', async () => {
      const sessions = troupe.map(defineMap('sessions'))
      await sessions.set('bob', 'seen')
      await go(page, 'map?map=sessions&key=bob')
      await press(page, 'Delete')
      await sessions.set('bob', 'newer')
      await page.getByText('"newer"').first().waitFor({ state: 'attached', timeout: TIMEOUT_MS })
      await press(page, 'Delete')
      await page.getByRole('dialog').locator('.failed').waitFor({ timeout: TIMEOUT_MS })
      expect((await sessions.get('bob'))?.value).toBe('newer')
    })

    test.each([
      ['strong', {}],
      ['paxos', { consensus: 'paxos' }],
      ['eventual', { consistency: 'eventual', merge: 'last-writer-wins' }],
      ['eventual', { consistency: 'eventual', merge: 'keep-both' }],
    ])(
      'an edit of a %s map with %j keeps its draft after a conflict, and can then overwrite',
      async (kind, options) => {
        const name = `notes-${Object.values(options).join('-')}`
        const notes = troupe.map(defineMap(name, options as { consensus: 'paxos' }))
        const read = async (): Promise<unknown[]> => {
          const { value, values = [value] } = Object(await notes.get('todo'))
          return values
        }
        await notes.set('todo', 'milk')
        await edit(`map=${name}&kind=${kind}&key=todo`, '"draft"')
        await notes.set('todo', 'tea')
        await press(page, 'Save')
        await page.getByRole('alert').getByText('"tea"').waitFor()
        expect(await page.getByRole('region', { name: 'Value' }).textContent()).not.toContain('ifRevision')
        expect(await read()).toContain('tea')
        await press(page, 'Overwrite')
        await button(page, 'Edit').waitFor()
        expect(await read()).toEqual(['draft'])
      },
    )

    test('a dead letter runs once more, although the answer to its retry was lost and it has died again', async () => {
      const queue = troupe.queue(defineQueue('charges', { maxAttempts: 1 }))
      let charges = 0
      const worker = queue.work(() => Promise.reject(new Error(`charge ${++charges}`)))
      const hasDied = (times: number) => until(async () => charges === times && (await queue.stats()).dead === 1)
      const { id } = await queue.send(1)
      await hasDied(1)
      await go(page, `message?queue=charges&id=${id}`)
      await loseAnswer(page, 'queue/retry')
      for (const _ of ['open', 'confirm']) await press(page, 'Retry')
      await seen(page, SAFE)
      await hasDied(2)
      await press(page, 'Retry')
      await seen(page, 'has been delivered meanwhile')
      await worker.close()
      expect(charges).toBe(2)
    })

    test('a key that has expired during its edit does not stay for ever', async () => {
      const codes = troupe.map(defineMap('passwords'))
      await codes.set('ann', 1, { ttl: '1h' })
      await edit('map=passwords&key=ann', '2')
      await codes.delete('ann')
      await press(page, 'Save')
      await seen(page, 'Enter a time to live')
      expect(await page.getByRole('option', { name: 'As before' }).count()).toBe(0)
      await page.getByLabel('Time to live').fill('30m')
      await press(page, 'Overwrite')
      await seen(page, /Expires in (29|30) min/)
    })

    test('a double click on Save writes once, the button shows that it is busy, and large numbers stay', async () => {
      const files = troupe.map(defineMap('files'))
      await files.set('a', { size: 2 ** 60, name: 'old' })
      await edit('map=files&key=a')
      const editor = page.getByLabel('Value as JSON')
      await editor.fill((await editor.inputValue()).replace('old', 'new'))
      const held = Promise.withResolvers<void>()
      let writes = 0
      await page.route(/api\/value\?.*ifRevision/, async (route) => {
        writes++
        await held.promise
        await route.continue()
      })
      await button(page, 'Save').dblclick()
      await page.locator('button[aria-busy=true]', { hasText: 'Save' }).waitFor()
      held.resolve()
      await button(page, 'Edit').waitFor()
      expect([writes, (await files.get('a'))?.value]).toEqual([1, { size: 2 ** 60, name: 'new' }])
      await loseAnswer(page, 'value')
      await edit('map=files&key=a', '"again"')
      await press(page, 'Save')
      await seen(page, 'It is safe to save again.')
      await press(page, 'Save')
      await button(page, 'Edit').waitFor()
    })

    test('with the keyboard alone, a user adds a key, edits it and deletes its map', async () => {
      const shelves = troupe.map(defineMap('shelves'))
      await shelves.set('a', 1)
      await load(page, 'map?map=shelves')
      const enter = async (name: string): Promise<void> => {
        await expect
          .poll(() => page.locator('main').getByText(name, { exact: true }).last().isEnabled(), POLL)
          .toBe(true)
        await tabTo(page, name)
        await page.keyboard.press('Enter')
      }
      await enter('Add a key')
      for (const key of ['b', 'Tab', '2']) await page.keyboard.press(key)
      await enter('Save')
      await enter('b')
      await enter('Edit')
      await page.keyboard.press('Control+A')
      await page.keyboard.type('3')
      await enter('Save')
      await expect.poll(async () => (await shelves.get('b'))?.value, POLL).toBe(3)
      await enter('Delete map')
      await seen(page, 'Delete this map with 2 keys?')
      await page.keyboard.type('shelves')
      await enter('Delete map')
      await expect(seen(page, '2 keys deleted.')).resolves.toBeUndefined()
    })

    test('a token that may only read finds every change off, with the reason', async () => {
      const reader = await site.visit()
      await reader.goto(new URL(`#token=${await site.tokenWith('read')}`, reader.url()).href)
      const queue = troupe.queue(defineQueue('guarded'))
      await queue.send(1, { key: 'ann', ttl: 1 })
      await until(async () => (await queue.stats()).dead === 1)
      await troupe.schedule(defineQueue('guarded'), 'daily', { every: '1d' }, { value: 1 })
      await troupe.map(defineMap('guarded')).set('a', 1)
      for (const [place, last, grants] of [
        ['queue?queue=guarded&state=dead', 'Send back 1', 'admin:queue:guarded, write:queue:guarded'],
        ['map?map=guarded&key=a', 'Edit', 'admin:map:guarded, write:map:guarded'],
      ] as const) {
        await go(reader, place)
        await button(reader, last).waitFor(POLL)
        await seen(reader, `you lack the grants ${grants}.`)
        const enabled = await reader.locator('main button:enabled:not(.cause)').allTextContents()
        expect(enabled.filter((name) => !/^(Show|Watch|Close)/.test(name))).toEqual([])
      }
      await reader.context().close()
    })

    test('behind a proxy, an edit is saved and is in the audit with its key', async () => {
      const proxy = await PathProxy.open(site.urlOf('n1'), '/ops/troupe', '/api/live')
      await troupe.map(defineMap('prices')).set('green-tea', 1)
      const other = await site.visit('overview', proxy.url)
      const token = await site.tokenBy('--grant', 'read', '--grant', 'write', '--name', 'clerk')
      await other.goto(new URL(`#token=${token}`, other.url()).href)
      await go(other, 'map?map=prices&key=green-tea')
      await press(other, 'Edit')
      await other.getByLabel('Value as JSON').fill('2')
      await press(other, 'Save')
      await button(other, 'Edit').waitFor(POLL)
      await go(other, 'audit?filter=green-tea')
      await other.getByRole('row', { name: /clerk PUT \/api\/value prices, key green-tea done/ }).waitFor(POLL)
      expect((await troupe.map(defineMap('prices')).get('green-tea'))?.value).toBe(2)
      await other.context().close()
      await proxy.close()
    })
  })

  describe('signing out ends everything', () => {
    const signIn = async (tab: Page, token: string): Promise<void> => {
      await tab.getByLabel('Token').fill(token)
      await press(tab, 'Open the console')
    }

    test('forgetting the token signs out all tabs, and leaves no data for the next token', async () => {
      await troupe.map(defineMap('salaries')).set('ann', 'a secret')
      const place = 'map?map=salaries&key=ann'
      const tab = await site.visit(place)
      const other = await tab.context().newPage()
      await other.goto(tab.url())
      for (const each of [tab, other]) await seen(each, 'a secret')
      await press(tab, 'Forget the token')
      for (const each of [tab, other]) await seen(each, 'This console needs its token')
      expect([other.url(), await other.title()]).toEqual([expect.not.stringContaining('salaries'), 'Troupe'])
      await tab.route(/salaries/, () => undefined)
      await signIn(tab, await site.tokenWith('read:cluster', 'read:queue'))
      await go(tab, place)
      await tab.getByRole('heading', { name: 'salaries' }).waitFor(POLL)
      expect(await tab.content()).not.toContain('a secret')
      await go(other, place)
      await seen(other, 'FORBIDDEN')
      expect(await other.content()).not.toContain('a secret')
      await tab.context().close()
    })

    test("the next token does not inherit the id of the former user's lost request", async () => {
      const digests = defineQueue('digests')
      await troupe.schedule(digests, 'yearly', { every: '366d' }, { value: 1 })
      const tab = await site.visit('queue?queue=digests')
      await loseAnswer(tab, 'schedule/trigger')
      for (const name of ['Run now', 'Run now']) await press(tab, name)
      await seen(tab, SAFE)
      for (const name of ['Cancel', 'Forget the token']) await press(tab, name)
      await signIn(tab, await site.tokenBy('--name', 'bob'))
      await go(tab, 'queue?queue=digests')
      for (const name of ['Run now', 'Run now', 'Close']) await press(tab, name)
      expect(await troupe.queue(digests).stats()).toMatchObject({ waiting: 2 })
      await tab.context().close()
    })

    test('a link replaces the token, although the address changes again before the page hears of it', async () => {
      const tab = await site.visit()
      const token = await site.tokenWith('read')
      await tab.evaluate(`location.hash = '#token=${token}'; location.hash = '#/maps'`)
      await tab.getByRole('heading', { name: 'Maps' }).waitFor(POLL)
      expect(await tab.evaluate('Object.values(localStorage)')).toContain(token)
      await tab.context().close()
    })

    test('a refusal says what is wrong with the token, and a whole link counts as its token', async () => {
      const tab = await site.visit()
      await tab.goto('about:blank')
      await tab.goto(`${site.urlOf('n1')}#token=abc%`)
      await seen(tab, 'This is no whole token')
      await signIn(tab, 'abc.def')
      await seen(tab, 'The token belongs to another cluster, or is incomplete.')
      await signIn(tab, `${site.urlOf('n1')}#token=${site.token}`)
      await expect(seen(tab, 'The node is up.')).resolves.toBeUndefined()
      await tab.context().close()
    })

    test('a page whose token expires hides its data, says so, and goes on at its place with a new token', async () => {
      await troupe.map(defineMap('safe')).set('code', 'a secret')
      const tab = await site.visit('map?map=safe&key=code')
      // A busy machine needs a longer token to show the data at all.
      for (let seconds = 4, hasShown = false; !hasShown; seconds *= 2) {
        await tab.goto(new URL(`#token=${await site.tokenBy('--for', `${seconds}s`)}`, tab.url()).href)
        await go(tab, 'map?map=safe&key=code')
        await seen(tab, /a secret|The token has expired/)
        hasShown = (await tab.content()).includes('a secret')
        await seen(tab, 'The token has expired.')
      }
      expect(await tab.content()).not.toContain('a secret')
      await signIn(tab, site.token)
      await seen(tab, 'a secret')
      await tab.context().close()
    })
  })

  describe('a page claims only what it knows', () => {
    test('an open value follows its key', async () => {
      const codes = troupe.map(defineMap('codes'))
      await codes.set('ann', 'first', { ttl: '1h' })
      await go(page, 'map?map=codes&key=ann')
      const pane = page.getByRole('region', { name: 'Value' })
      await pane.getByText('Expires in').waitFor()
      await codes.set('ann', 'second')
      await pane.getByText('"second"').waitFor()
      expect(await pane.textContent()).not.toContain('Expires')
      await codes.delete('ann')
      await pane.getByText('The map does not have this key.').waitFor()
    })

    test('the page of a failed run follows its retry', async () => {
      const run = await troupe.workflow(invoice).start(undefined, { id: 'first' })
      await expect(run.result()).rejects.toThrow('down')
      await go(page, 'run?workflow=invoice&id=first')
      await page.locator('summary', { hasText: 'Error' }).waitFor(POLL)
      mailer.isUp = true
      await troupe.workflows.retry({ workflow: 'invoice' })
      await page.locator('summary', { hasText: 'Result' }).click(POLL)
      await seen(page, 'sent at last')
    })

    test('a watch that was cut says so, and goes on', async () => {
      const stock = troupe.map(defineMap('stock'))
      await stock.set('tea', 1)
      await go(page, 'map?map=stock')
      await page.route(/api\/watch/, (route) => route.fulfill({ body: '' }), { times: 1 })
      await press(page, 'Watch changes')
      await seen(page, 'The watch was interrupted')
      expect(await page.getByText('Nothing has changed').count()).toBe(0)
      const changes = page.getByRole('table', { name: 'Changes' }).getByText('coffee')
      await expect.poll(() => stock.set('coffee', 1).then(() => changes.count()), POLL).toBeGreaterThan(0)
    })

    test('a group counts its members that have no partition', async () => {
      const topic = troupe.topic(defineTopic('narrow', { partitions: 1 }))
      await topic.publish(1)
      const stop = new AbortController()
      const members = [1, 2, 3].map(() => Array.fromAsync(topic.subscribe({ group: 'all', signal: stop.signal })))
      await go(page, 'topic?topic=narrow')
      await expect(seen(page, '3 members')).resolves.toBeUndefined()
      stop.abort()
      await Promise.allSettled(members)
    })

    test('the page of a deleted queue loses its figures', async () => {
      const queue = troupe.queue(defineQueue('brief'))
      await queue.send(1)
      await go(page, 'queue?queue=brief')
      await seen(page, 'Waiting 1')
      await queue.delete()
      await seen(page, 'NOT_FOUND')
      expect(await page.locator('.figures').count()).toBe(0)
    })

    test('the history shows the filter by key that its counts have, and a search shows that it goes on', async () => {
      const queue = troupe.queue(defineQueue('mails', { history: true }))
      await queue.send(1, { key: 'ann', ttl: 1 })
      await go(page, 'queue?queue=mails&state=dead')
      await seen(page, 'Send back 1')
      await page.route(/slow/, () => undefined)
      await page.getByLabel('Key contains').fill('slow')
      await seen(page, 'Searching…')
      await page.getByLabel('Key contains').fill('')
      await gone(page, 'Searching…')
      await page.getByLabel('Key is').fill('bob')
      await seen(page, 'Dead letters 0')
      await page.getByText('History', { exact: true }).click()
      await seen(page, /No finished message fits|keeps no finished messages/)
      expect(await page.getByLabel('Key is').inputValue()).toBe('bob')
    })

    test('a time of another year shows its year', async () => {
      const year = new Date().getFullYear() + 2
      await troupe.queue(defineQueue('later')).send(1, { at: Date.UTC(year, 5, 15) })
      await go(page, 'queue?queue=later&state=delayed')
      await expect(seen(page, `15 Jun ${year}, 09:00`)).resolves.toBeUndefined()
    })
  })
})
