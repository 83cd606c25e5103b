import { writeFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { required } from '../../src/base/assert.ts'
import { defineEntity } from '../../src/entry/index.ts'
import { IS_CAMPAIGN, optionOf, sizeOf } from '../campaign.ts'
import type { RegisterCall, RegisterReply } from '../workload/check/history.ts'
import { checkLinearizable } from '../workload/check/linearizability.ts'
import { until } from './os-process.ts'
import { type Perform, RegisterLoad } from './register-load.ts'
import { groundsOf, NAMES, Site } from './site.ts'

const SECONDS = sizeOf('entity-faults', 0) * 60
const HISTORY = optionOf('history')
const FAULT_MS = IS_CAMPAIGN ? 4000 : 500
const CALM_MS = FAULT_MS / 2

/** Clients need only the name and the types of this entity. The nodes run it: see `entity-node.mjs`. */
const register = defineEntity('register', {
  state: () => ({}),
  handlers: { write: (_self, _value: string, _expected?: number): RegisterReply => ({ type: 'absent' }) },
  queries: { read: (): RegisterReply => ({ type: 'absent' }) },
})

type Faults = Readonly<Record<string, (site: Site, name: string) => Promise<void>>>

const suspended: Faults[string] = (site, name) => site.suspend(name, FAULT_MS)
const killed: Faults[string] = (site, name) => site.kill([name]).then(() => site.start([name]))
const serverKilled: Faults[string] = (site) => site.killServer(FAULT_MS * Math.random())
const OF_NODES: Faults = {
  suspended,
  async isolated({ board }, name) {
    board?.isolate(name)
    await sleep(FAULT_MS)
    board?.mend()
  },
  killed,
}
const ON_POSTGRES: Faults = IS_CAMPAIGN
  ? { serverKilled, suspended, killed, serverSuspended: (site) => site.suspendServer(FAULT_MS) }
  : { serverKilled }

/** Performs calls through all clients in turn. */
function performer(clients: readonly Troupe[]): Perform {
  let turn = 0
  return (key: string, call: RegisterCall) => {
    const client = clients[turn++ % clients.length]
    if (client === undefined || call.type === 'delete') throw new Error('the registers cannot do this')
    const entity = client.entity(register, key).with({ timeout: 10_000 })
    return call.type === 'get' ? entity.read() : entity.write(call.value, call.expected)
  }
}

for (const [ground, where] of groundsOf(['single'])) {
  test(
    `entities that each store one value (registers) stay linearizable while the nodes that run them are suspended, isolated and killed${where}`,
    async () => {
      await using site = await Site.prepare(ground, { file: 'entity-node.mjs', ready: 'runs entities', hasBoard: true })
      await site.start()
      const clients = await Promise.all(NAMES.map((name) => site.client(name)))
      const faults = Object.entries(ground === 'nodes' ? OF_NODES : ON_POSTGRES)
      const load = new RegisterLoad(performer(clients), { deletes: false })
      const end = performance.now() + SECONDS * 1000
      const counts: Record<string, number> = {}
      for (let round = 0; performance.now() < end || round < faults.length; round++) {
        const [fault, befall] = required(faults[round % faults.length], 'a fault')
        await sleep(CALM_MS)
        await befall(site, NAMES[Math.floor(Math.random() * NAMES.length)] ?? '')
        counts[fault] = (counts[fault] ?? 0) + 1
        const { length } = load.history.operations
        await until(() => load.history.operations.slice(length).filter(({ reply }) => reply !== undefined).length > 50)
      }
      await load.finish()
      const { operations } = load.history
      if (HISTORY !== undefined) writeFileSync(HISTORY, load.history.toJsonLines())
      const { verdict } = checkLinearizable(operations)
      const unknown = operations.filter(({ outcome }) => outcome === 'unknown').length
      console.log(JSON.stringify({ ...counts, operations: operations.length, unknown, verdict, history: HISTORY }))
      expect(verdict).toBe('linearizable')
      for (const name of NAMES) site.program(name)
    },
    300_000 + 3000 * SECONDS,
  )
}
