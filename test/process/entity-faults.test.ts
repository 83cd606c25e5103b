import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, expect, test } from 'vitest'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { required } from '../../src/base/assert.ts'
import { defineEntity, open } from '../../src/index.ts'
import type { RegisterCall, RegisterReply } from '../../src/testing/simulation/check/history.ts'
import { checkLinearizable } from '../../src/testing/simulation/check/linearizability.ts'
import { optionOf, sizeOf } from '../campaign.ts'
import { endAll, OsProcess, root, until } from './os-process.ts'
import { type Perform, RegisterLoad } from './register-load.ts'
import { Switchboard } from './switchboard.ts'

const SECONDS = sizeOf('entity-faults', 0.25) * 60
const HISTORY = optionOf('history')
const NAMES = ['n1', 'n2', 'n3']
const FAULT_MS = 4000
const CALM_MS = 2000

/** Clients need only the name and the types of this entity. The nodes run it: see `entity-node.mjs`. */
const register = defineEntity('register', {
  state: () => ({}),
  handlers: { write: (_self, _value: string, _expected?: number): RegisterReply => ({ type: 'absent' }) },
  queries: { read: (): RegisterReply => ({ type: 'absent' }) },
})

const directory = mkdtempSync(join(tmpdir(), 'troupe-registers-'))
const nodes = new Map<string, OsProcess>()
let board: Switchboard
let clients: readonly Troupe[]
beforeAll(async () => {
  board = await Switchboard.open(NAMES)
  await Promise.all(NAMES.map(start))
  // Each client knows the address of one node, and learns those of the others from it.
  clients = await Promise.all(board.addresses.map((address) => open({ connect: [address] })))
})
afterAll(async () => {
  await Promise.all(clients.map((client) => client.close()))
  await endAll()
  board.close()
  rmSync(directory, { recursive: true, force: true })
})

async function start(name: string): Promise<void> {
  const listen = board.behind[NAMES.indexOf(name)] ?? ''
  const words = [join(root, 'test/process/entity-node.mjs'), name, join(directory, name), board.addresses.join(',')]
  const node = new OsProcess(process.execPath, [...words, listen])
  nodes.set(name, node)
  await node.says('runs entities')
}

const FAULTS: Readonly<Record<string, (name: string) => Promise<void>>> = {
  async suspended(name) {
    nodes.get(name)?.kill('SIGSTOP')
    await sleep(FAULT_MS)
    nodes.get(name)?.kill('SIGCONT')
  },
  async isolated(name) {
    board.isolate(name)
    await sleep(FAULT_MS)
    board.mend()
  },
  async killed(name) {
    await nodes.get(name)?.end('SIGKILL')
    await start(name)
  },
}

/** Performs calls through all clients in turn. */
function performer(): Perform {
  let turn = 0
  return (key: string, call: RegisterCall) => {
    const client = clients[turn++ % clients.length]
    if (client === undefined || call.type === 'delete') throw new Error('the registers cannot do this')
    const entity = client.entity(register, key).with({ timeout: 10_000 })
    return call.type === 'get' ? entity.read() : entity.write(call.value, call.expected)
  }
}

test(
  'entities that each store one value (registers) stay linearizable while the nodes that run them are suspended, isolated and killed',
  async () => {
    const load = new RegisterLoad(performer(), { deletes: false })
    const end = performance.now() + SECONDS * 1000
    const counts: Record<string, number> = {}
    for (let round = 0; performance.now() < end || round < Object.keys(FAULTS).length; round++) {
      const [fault, befall] = required(Object.entries(FAULTS)[round % 3], 'a fault')
      await sleep(CALM_MS)
      await befall(NAMES[Math.floor(Math.random() * NAMES.length)] ?? '')
      counts[fault] = (counts[fault] ?? 0) + 1
      const { length } = load.history.operations
      await until(() => load.history.operations.length > length + 50)
    }
    await load.finish()
    const { operations } = load.history
    if (HISTORY !== undefined) writeFileSync(HISTORY, load.history.toJsonLines())
    const { verdict } = checkLinearizable(operations)
    const unknown = operations.filter(({ outcome }) => outcome === 'unknown').length
    console.log(JSON.stringify({ ...counts, operations: operations.length, unknown, verdict, history: HISTORY }))
    expect(verdict).toBe('linearizable')
  },
  300_000 + 3000 * SECONDS,
)
