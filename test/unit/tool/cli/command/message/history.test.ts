import { expect, test } from 'vitest'
import { defineQueue } from '../../../../../../src/entry/index.ts'
import { FakeTerminal } from '../../fake-terminal.ts'

const withoutTimeAndId = (line: string): readonly string[] => line.split('\t').slice(2)

test('`troupe queue history` and `troupe queue events` show what became of messages', async () => {
  const terminal = new FakeTerminal()
  const mails = terminal.troupe.queue(defineQueue<string>('mails', { history: true }))
  const worker = mails.work(({ value }, context) => context.result(`sent to ${value}`))
  for (const name of ['ann', 'bob']) await mails.request(name)
  await worker.close()
  expect(await terminal.run('queue history mails --limit 1')).toBe(0)
  expect(terminal.out.map(withoutTimeAndId)).toEqual([['', 'completed', 'bob', 'sent to bob']])
  expect(terminal.errors).toEqual(['troupe: there are more than 1: raise --limit'])
  await terminal.run('queue history mails --text ann --json')
  expect(terminal.out.map((line) => JSON.parse(line).result)).toEqual(['sent to ann'])
  await terminal.run('queue events mails --from earliest --limit 2')
  expect(terminal.out.map((line) => withoutTimeAndId(line)[1])).toEqual(['started', 'completed'])
})

test('a message from `troupe queue send --max-attempts` dies after that many attempts', async () => {
  const terminal = new FakeTerminal()
  const mails = terminal.troupe.queue(defineQueue('mails', { history: true }))
  const worker = mails.work(() => Promise.reject(new Error('no mailbox')), { onFailure: () => undefined })
  await terminal.run('queue send mails hello --max-attempts 2 --retry 0')
  await expect.poll(() => terminal.run('queue history mails --json').then(() => terminal.out.length)).toBe(1)
  expect(JSON.parse(terminal.out[0] ?? '')).toMatchObject({ state: 'dead', attempts: 2 })
  await worker.close()
})

test('`troupe queue history` fails for a queue that keeps none', async () => {
  const terminal = new FakeTerminal()
  await terminal.run('queue send mails hello')
  expect(await terminal.run('queue history mails')).toBe(1)
  expect(terminal.errors[0]).toContain('NOT_FOUND')
})

test('`troupe schedule trigger` and `backfill` send messages, and report a schedule that does not exist', async () => {
  const terminal = new FakeTerminal()
  await terminal.run(['schedule', 'set', 'reports', 'nightly', 'full', '--cron', '0 3 1 1 *'])
  expect(await terminal.run('schedule trigger reports nightly')).toBe(0)
  expect(await terminal.run('schedule backfill reports nightly --from 2020-01-01 --until 2021-06-01')).toBe(0)
  expect(terminal.out).toEqual(['2020-01-01T03:00:00.000Z', '2021-01-01T03:00:00.000Z', '2 sent'])
  expect((await terminal.troupe.queue(defineQueue('reports')).stats()).waiting).toBe(3)
  expect(await terminal.run('schedule trigger reports daily')).toBe(1)
  expect(await terminal.run('schedule backfill reports daily --from 2020-01-01')).toBe(1)
})
