import { beforeEach, describe, expect, test, vi } from 'vitest'
import type { Troupe } from '../../../../../src/api/runtime/troupe.ts'
import { SeededRandom } from '../../../../../src/base/random.ts'
import { defineWorkflow, TroupeError } from '../../../../../src/entry/index.ts'
import { type EntityWorld, openWorld } from '../../../api/entity/world.ts'
import { auction, changedOrder, order, refunding, voucher } from '../../workflows.ts'
import { FakeTerminal } from '../fake-terminal.ts'

let world: EntityWorld
let terminal: FakeTerminal
let program: Troupe
let isBroken: boolean
const picky = defineWorkflow('picky', () => Promise.reject(new TroupeError('INVALID_ARGUMENT', 'no\u001b[2J\nway')))
beforeEach(() => {
  world = openWorld()
  isBroken = true
  program = world.open(
    order,
    picky,
    auction,
    voucher,
    refunding(() => isBroken),
  )
  const { driver, time } = world
  terminal = new FakeTerminal({ driver, clock: time, scheduler: time, random: new SeededRandom(1000) })
})

/** Runs a command line, and lets the runs go on. Resolves with the exit code and all that the command has printed. */
async function troupe(line: string | readonly string[]): Promise<[exitCode: number, printed: string]> {
  const exitCode = await world.until(terminal.run(line))
  await world.pass(100)
  return [exitCode, [...terminal.out, ...terminal.errors].join('\n')]
}

const having = (part: string | RegExp): unknown =>
  typeof part === 'string' ? expect.stringContaining(part) : expect.stringMatching(part)

describe('one run', () => {
  test('a run is started and signalled, and its result is printed', async () => {
    expect(await troupe('workflow start order {"item":1} --json-value --id a')).toEqual([0, 'a'])
    terminal.stdin = 'by mail'
    expect(await troupe('workflow signal order a confirmed -')).toEqual([0, 'sent'])
    expect(await troupe('workflow result order a')).toEqual([0, '{"input":{"item":1},"confirmed":"by mail"}'])
  })

  test('a timeline has the input, each attempt and each error', async () => {
    await troupe('workflow start order lamp --id a')
    const [, printed] = await troupe('workflow show order a')
    expect(
      printed
        .replaceAll(/\d{4}-\S+Z/g, 'T')
        .replaceAll(/ +/g, ' ')
        .split('\n'),
    ).toEqual([
      'run order a',
      'state waiting since T',
      'started T',
      'version 1',
      'steps 2',
      "waits for signal 'confirmed'",
      'progress charged',
      '',
      'TIME EVENT CALL ATTEMPT TOOK VALUE OR ERROR',
      'T start lamp',
      'T done step reserve 1 0 ms shelf 4',
      'T retry step charge 1 0 ms Error: card declined',
      'T done step charge 2 0 ms 7n',
    ])
    expect(await troupe('workflow show order a --limit 1')).toEqual([0, having(/the latest 1 of 4 events:\n.+\n.+7n$/)])
  })

  test('a timeline names the winner of a race, and its cancelled loser', async () => {
    await troupe('workflow start auction --id a')
    const printed = (await troupe('workflow show auction a'))[1].replaceAll(/ +/g, ' ')
    expect(printed).toMatch(/race closed won against bid\n\S+ cancelled step bid 1 /)
  })

  test('a run answers updates and queries, and its stream is printed to its end', async () => {
    await troupe('workflow start voucher --id v')
    expect(await troupe('workflow query voucher v covers 4 --json-value')).toEqual([0, 'true'])
    expect(await troupe('workflow update voucher v withdraw 9 --json-value')).toEqual([
      1,
      having('RangeError: too much'),
    ])
    expect(await troupe('workflow update voucher v withdraw 5 --json-value')).toEqual([0, '0'])
    await troupe('workflow stream voucher v --from 1')
    expect(terminal.out).toEqual(['1\tprint\trepeat', '2\tprint\tvalue\t2n', '3\tthank\tvalue\tthank\\nyou'])
  })

  test('a fork is found by its labels, and shows them with its origin, its updates and its unread signals', async () => {
    await troupe('workflow start voucher --id v --label customer=ann')
    await troupe('workflow fork voucher v print --id w --label try=2')
    await troupe('workflow signal voucher w hello')
    await troupe('workflow update voucher w break')
    expect(await troupe('workflow runs --label try=2')).toEqual([0, having(/^WORKFLOW.+\nvoucher +w .+$/)])
    const printed = (await troupe('workflow show voucher w'))[1].replaceAll(/ +/g, ' ')
    expect(printed).toContain("unread signal 'hello' (1)\nlabel customer=ann\nlabel try=2")
    expect(printed).toMatch(/fork of run 'v'.+done until \d+ ms timed out.+update break.+answer break Error: broken/s)
  })

  test('a timeline cuts long values unless --full is given, and shows values that contain themselves', async () => {
    const input: Record<string, unknown> = { text: 'x'.repeat(300) }
    input.self = new Set([input])
    await world.until(program.workflow(order).start(input, { id: 'a' }))
    expect(await troupe('workflow show order a')).toEqual([0, having('x…')])
    expect(await troupe('workflow show order a --full')).toEqual([0, having(/x{300}.+Circular/)])
    expect(await troupe('workflow show order a --json')).toEqual([0, having('"self":["[Circular]"]')])
  })

  test('ids, values and errors cannot control the terminal or forge lines', async () => {
    const id = 'a\u001b[2J\nforged'
    const lines = [
      ['start', 'picky', id, '--id', id, '--label', `${id}=${id}`],
      ['show', 'picky', id],
      ['result', 'picky', id],
      ['resume', 'picky', id],
      ['runs'],
    ]
    for (const words of lines) {
      // A table with such characters loads a module, for which virtual time does not wait.
      await Promise.all([terminal.run(['workflow', ...words]), world.pass(1000)])
      const printed = [...terminal.out, ...terminal.errors].join('\n')
      expect(printed).toContain('a\\u001b[2J\\nforged')
      expect(printed).not.toContain('\u001b')
    }
  })

  test('a failed run gives the exit code 1, whatever the code of its error is', async () => {
    expect(await troupe('workflow start picky --result')).toEqual([1, having('has failed: INVALID_ARGUMENT: no')])
    expect(terminal.out).toEqual([])
  })

  test('a wait for a result ends after --timeout, and says that the run goes on', async () => {
    await troupe('workflow start refund --id a')
    const [exitCode, printed] = await troupe('workflow result refund a --timeout 5s')
    expect([exitCode, printed]).toEqual([1, having(/^troupe: run 'a' .+ is stuck: .+\ntroupe: TIMEOUT: .+ goes on/)])
  })

  test('a stuck run is resumed, and a waiting one is forked, cancelled and killed', async () => {
    await troupe('workflow start refund --id r')
    isBroken = false
    expect(await troupe('workflow resume refund r')).toEqual([0, 'resumed'])
    expect(await troupe('workflow result refund r')).toEqual([1, having('SOLD_OUT: out of stock')])
    await troupe('workflow start order --id a')
    expect(await troupe('workflow fork order a charge --id b')).toEqual([0, 'b'])
    expect(await troupe('workflow cancel order a')).toEqual([0, 'cancellation requested'])
    expect(await troupe('workflow kill order b --yes')).toEqual([0, 'killed'])
    expect(await troupe('workflow result order a')).toEqual([1, having('is cancelled')])
    expect(await troupe('workflow cancel order b')).toEqual([1, having(/nothing to cancel, because .+ is killed/)])
  })

  test('failed runs are retried by their workflow and their error code', async () => {
    for (const id of 'ab') await troupe(`workflow start picky --id ${id}`)
    expect(await troupe('workflow retry picky --code 503')).toEqual([0, 'retried 0 runs'])
    expect(await troupe('workflow retry --code INVALID_ARGUMENT --rate 1 --json')).toEqual([0, having('{"changed":2}')])
    expect(await troupe('workflow show picky a')).toEqual([0, having(/ retried +INVALID_ARGUMENT/)])
    expect(await troupe('workflow retry')).toEqual([2, having('a retry needs a selection')])
    expect(await troupe(['workflow', 'retry', 'picky', '--code', ''])).toEqual([2, having('--code')])
  })

  test('runs are resumed, cancelled, killed and deleted by label', async () => {
    for (const run of ['refund --id r', 'order --id a', 'order --id b'])
      await troupe(`workflow start ${run} --label user=ann`)
    expect(await troupe('workflow resume --label user=ann')).toEqual([0, 'resumed 1 run'])
    expect(await troupe('workflow cancel order --label user=ann')).toEqual([0, 'cancelled 2 runs'])
    expect(await troupe('workflow delete order a --yes')).toEqual([0, 'deleted'])
    expect(await troupe('workflow delete --label user=ann --yes')).toEqual([
      1,
      having(/^deleted 1 run; 1 had not ended/),
    ])
    expect(await troupe('workflow kill --label user=ann --yes --json')).toEqual([0, '{"changed":1}'])
    expect(await troupe('workflow cancel ordr --label user=ann')).toEqual([0, having("no workflow 'ordr'")])
  })

  test.each([
    ['workflow kill order a', 2, 'confirm it with --yes'],
    ['workflow kill --label a=1', 2, 'confirm it with --yes'],
    ['workflow kill order --yes', 2, 'either WORKFLOW and ID, or --label'],
    ['workflow cancel order a --label a=1', 2, 'either WORKFLOW and ID, or --label'],
    ['workflow cancel order a --state stuck', 2, '--state needs --label'],
    ['workflow delete order a --yes', 1, 'is waiting'],
    ['workflow resume order a', 1, 'is waiting'],
    ['workflow start order other --id a', 1, 'CONFLICT'],
    ['workflow start order { --json-value', 2, 'must be JSON'],
    ['workflow signal order a confirmd', 2, "did you mean 'confirmed'?"],
    ['workflow fork order a charg', 2, "did you mean 'charge'?"],
    ['workflow start order --label ann', 2, 'must be NAME=VALUE'],
    ['workflow stream order b', 1, 'NOT_FOUND'],
    ['workflow show order b', 1, 'NOT_FOUND'],
    ['workflow result order b', 1, 'NOT_FOUND'],
    ['workflow runs --state stuck,done', 2, '--state must be some of'],
    ['workflow watch --state ,', 2, '--state must be some of'],
  ])('`troupe %s` fails with the exit code %i, and changes no run', async (line, exitCode, text) => {
    await troupe('workflow start order --id a')
    const before = await troupe('workflow runs')
    expect(await troupe(line)).toEqual([exitCode, having(text)])
    expect(await troupe('workflow runs')).toEqual(before)
  })

  test('without a program that executes the workflow, a start fails and a cancellation says that it waits', async () => {
    await troupe('workflow start order --id a')
    await program.close()
    // A call that still reaches the closing program has an unknown outcome.
    await world.pass(100)
    const [exitCode, printed] = await troupe('workflow start order --timeout 1s')
    expect([exitCode, printed]).toEqual([1, having("no running program lists workflow 'order'")])
    expect(printed).not.toContain('troupe dev')
    expect(await troupe('workflow cancel order a')).toEqual([0, having('so the run waits for one')])
  })
})

describe('lists', () => {
  test('the workflows are listed with their programs, and with counts that stop at a limit', async () => {
    expect(await troupe('workflows')).toEqual([0, 'no workflow has runs'])
    for (const words of ['order', 'order', 'order', 'refund']) await troupe(`workflow start ${words}`)
    await program.close()
    world.open(order)
    await world.pass(100)
    const [, printed] = await troupe('workflows --limit 2')
    expect(printed.replaceAll(/ +/g, ' ').split('\n')).toEqual([
      'WORKFLOW PROGRAMS QUEUED RUNNING WAITING PAUSED STUCK COMPLETED FAILED CANCELLED KILLED',
      'order 1 0 0 2+ 0 0 0 0 0 0',
      'refund none 0 0 0 0 1 0 0 0 0',
    ])
  })

  test('runs are selected by workflow, state and time, and a list says if it is not complete', async () => {
    await troupe('workflow start order --id a')
    const time = new Date(world.time.wallTime()).toISOString()
    await troupe('workflow start refund --id b')
    const ids = async (more: string): Promise<string> => {
      await troupe(`workflow runs ${more} --json`)
      return terminal.out.map((line) => JSON.parse(line).id).join()
    }
    expect([await ids('order'), await ids('--state stuck'), await ids('--state stuck,waiting')]).toEqual([
      'a',
      'b',
      'b,a',
    ])
    expect([await ids(`--from ${time}`), await ids(`--until ${time}`)]).toEqual(['b', 'a'])
    expect(await troupe('workflow runs --limit 1')).toEqual([0, having(/bank is closed.*\nthere are more than 1 runs/)])
    expect(await troupe('workflow runs ordr')).toEqual([0, "there is no workflow 'ordr'; did you mean 'order'?"])
  })

  test('a watch prints the runs that a deploy pauses, and ends at Ctrl-C', async () => {
    await troupe('workflow start order --id a')
    const watching = terminal.run('workflow watch order --state paused')
    await program.close()
    await world.until(world.open(changedOrder).workflow('order').run('a').signal('confirmed'))
    await world.pass(100)
    terminal.interrupt()
    expect(await world.until(watching)).toBe(0)
    expect(terminal.out).toEqual([having(/^order\ta\tpaused\t.+'pack'/)])
  })
})

describe('the data of workflows', () => {
  test("is not among the users' maps, queues and locks, unless a queue needs a person", async () => {
    await troupe('workflow start order --id a')
    expect([await troupe('maps'), await troupe('queues'), await troupe('locks')]).toEqual([
      [0, 'there are no maps'],
      [0, 'there are no queues'],
      [0, 'nothing is held'],
    ])
    for (const list of ['maps', 'queues', 'locks']) expect(await troupe(`${list} --own`)).toEqual([0, having('order')])
    await troupe(`queue pause ${order.queue.name}`)
    expect(await troupe('queues')).toEqual([0, having(/^QUEUE.+\ntroupe\/workflow\/start\/order .+ paused$/)])
  })

  test('is exported with a warning and never imported, except for the messages that start runs', async () => {
    await troupe('workflow start order --id a')
    const map = 'troupe/workflow/run/order@troupe/workflow'
    expect(await troupe(`export map ${map}`)).toEqual([0, having("'troupe backup' saves whole runs")])
    terminal.stdin = '{"key":"b","value":1}'
    expect(await troupe(`import map ${map}`)).toEqual([2, having("'troupe restore' loads whole runs")])
    expect(await troupe(`import queue ${order.queue.name}`)).toEqual([0, '1 imported'])
    expect(await program.workflow(order).run('b').status()).toMatchObject({ state: 'waiting' })
  })
})

test.each(['workflows', 'workflow runs', 'workflow watch'])('%s refuses to list all namespaces', async (command) => {
  expect(await troupe(`${command} --namespace *`)).toEqual([2, having('one namespace at a time')])
})

test('doctor says so if it has not checked some runs', { tags: 'long' }, async () => {
  const real = new FakeTerminal()
  real.replaced = { nodes: async () => [], locks: () => Promise.reject(new Error('no answer')) }
  const notes = (line: string) => real.run(`${line} --timeout 1m`).then(() => real.errors)
  expect(await notes('doctor')).toEqual([])
  vi.spyOn(real.troupe.workflows, 'summary').mockRejectedValue(new Error('no answer'))
  expect(await notes('doctor')).toEqual([having('the runs of workflows were not checked')])
})

test('doctor finds the runs of every namespace with --namespace *', { tags: 'long' }, async () => {
  const real = new FakeTerminal()
  real.replaced = { nodes: async () => [] }
  await (await real.connect([], { namespace: 'shop' })).queue(order.queue).send('lamp')
  expect(await real.run('doctor --namespace * --timeout 1m')).toBe(1)
  expect(real.out.join(' ').replaceAll(/\s+/g, ' ')).toContain(
    "with --namespace shop, the workflow 'order' has 1 waiting start",
  )
})
