import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { required } from '../../src/base/assert.ts'
import { open, type Troupe } from '../../src/index.ts'
import { IS_CAMPAIGN, sizeOf } from '../campaign.ts'
import { audit, forEach, type Order, ordering, orderOf, PATIENT } from './order-books.ts'
import { endAll, freePorts, OsProcess, root, until } from './os-process.ts'

const ORDERS = Array.from({ length: sizeOf('orders', 176) }, (_, number) => orderOf(number))
const NAMES = ['n1', 'n2', 'n3']

const directory = mkdtempSync(join(tmpdir(), 'troupe-orders-'))
const nodes = new Map<string, OsProcess>()
let addresses: readonly string[]
let release = 1
let troupe: Troupe
beforeAll(async () => {
  addresses = (await freePorts(NAMES.length)).map((port) => `127.0.0.1:${port}`)
  await Promise.all(NAMES.map(start))
  troupe = await open({ connect: addresses })
})
afterAll(async () => {
  await troupe.close()
  await endAll()
  rmSync(directory, { recursive: true, force: true })
})

async function start(name: string): Promise<void> {
  const words = [join(root, 'test/process/order-node.mjs'), name, join(directory, name), addresses.join(',')]
  const node = new OsProcess(process.execPath, [...words, `${release}`])
  nodes.set(name, node)
  await node.says('executes orders')
}

function nodeOf(name: string): OsProcess {
  const node = required(nodes.get(name), 'a node')
  if (!node.isRunning) throw new Error(`${name} has ended by itself: ${node.stderr.slice(-4000)}`)
  return node
}

type Disturbance = () => Promise<void>

function kill(...names: readonly string[]): Disturbance {
  return async () => {
    await Promise.all(names.map((name) => nodeOf(name).end('SIGKILL')))
    await Promise.all(names.map(start))
  }
}

function suspend(name: string, seconds: number): Disturbance {
  return async () => {
    nodeOf(name).kill('SIGSTOP')
    await sleep(1000 * seconds)
    nodeOf(name).kill('SIGCONT')
  }
}

/** Replaces one program after the other, so that two releases run side by side. */
function deploy(next: number): Disturbance[] {
  return NAMES.map((name) => async () => {
    release = next
    const { code, stderr } = await nodeOf(name).end('SIGTERM')
    if (code !== 0) throw new Error(`${name} has not closed in good order: ${stderr.slice(-4000)}`)
    await start(name)
  })
}

const FAULTS = [
  kill('n1'),
  suspend('n2', 1),
  kill('n3'),
  suspend('n1', 5),
  kill('n2'),
  suspend('n3', 15),
  kill(...NAMES),
]
const DISTURBANCES = IS_CAMPAIGN
  ? [...FAULTS, ...deploy(2), ...FAULTS, ...deploy(3), ...FAULTS]
  : [kill('n1'), ...deploy(2), ...deploy(3), suspend('n2', 3)]

/** The result of each order or the code of its error, as its customer has seen it. */
const outcomes = new Map<string, string | undefined>()
let started = 0

/** No call is repeated here: each must succeed in spite of the faults. */
async function place(order: Order): Promise<void> {
  await troupe.workflow(ordering).start(order, { id: order.id, ...PATIENT })
  started++
  if (order.fate !== 'late') await finish(order)
}

async function finish({ id, fate }: Order): Promise<void> {
  const run = troupe.workflow(ordering).run(id)
  if (fate === 'cancelled') {
    // Some orders are cancelled during each of their steps, and some while they wait.
    await sleep(200 * Math.random())
    await run.cancel(PATIENT)
  } else if (fate !== 'forgotten') await run.signal('confirmed', true, PATIENT)
  outcomes.set(id, await run.result(PATIENT).catch(({ code, message }) => code ?? message))
}

function outcomeOf({ id, fate }: Order): string {
  if (fate === 'cancelled') return 'CANCELLED'
  if (fate === 'forgotten') return 'TIMEOUT'
  return fate === 'undeliverable' ? 'the address does not exist' : `parcel of ${id}`
}

test(
  `each of ${ORDERS.length} orders ends once and the books balance, while nodes are killed, suspended and deployed twice`,
  async () => {
    const began = performance.now()
    for (const [round, disturb] of DISTURBANCES.entries()) {
      const [from = 0, end = 0] = [round, round + 1].map((at) => Math.floor((at * ORDERS.length) / DISTURBANCES.length))
      const halfway = until(() => started >= (from + end) / 2, PATIENT.timeout + 100 * (end - from))
      await Promise.all([forEach(ORDERS.slice(from, end), place), halfway.then(disturb)])
      if (IS_CAMPAIGN) console.log(`${end} orders after ${Math.round((performance.now() - began) / 1000)} s`)
    }
    const late = ORDERS.filter(({ fate }) => fate === 'late')
    await forEach(late, finish)
    const seconds = Math.round((performance.now() - began) / 1000)

    const { faults, counts } = await audit(troupe, ORDERS)
    const surprises = ORDERS.filter((order) => outcomes.get(order.id) !== outcomeOf(order))
    if (IS_CAMPAIGN) console.log(JSON.stringify({ orders: ORDERS.length, seconds, ...counts, faults: faults.length }))
    expect(surprises.slice(0, 20).map(({ id, fate }) => `${id} (${fate}): ${outcomes.get(id)}`)).toEqual([])
    expect(faults.slice(0, 20)).toEqual([])
    expect(Object.keys(counts)).toEqual(expect.arrayContaining(['version 1', 'version 2']))
    for (const name of NAMES) nodeOf(name)
  },
  5 * PATIENT.timeout + 100 * ORDERS.length,
)
