import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { defineEntity, defineQueue, open, type Troupe } from '../../src/entry/index.ts'
import { endAll, freePorts, OsProcess, root, until } from './os-process.ts'

const NAMES = ['n1', 'n2', 'n3']
const LONG_TIMEOUT = { timeout: 120_000 }

/** Clients need only the name and the types of this entity. The nodes run it: see `payer.mjs`. */
const account = defineEntity('account', {
  state: () => ({}),
  handlers: { pay: (_self, _reason: string): number => 0, payLater: (_self, _reason: string): void => {} },
})
const payments = defineQueue<string>('payments')

const directory = mkdtempSync(join(tmpdir(), 'troupe-payer-'))
const nodes = new Map<string, OsProcess>()
/** The keys of the requests that the provider got, by reason. */
const received = new Map<string, string[]>()
let provider: Server
let troupe: Troupe

/** The provider kills the first payer in the middle of its request. It refuses the second request, and takes the third. */
function answer(reason: string, payer: string, key: string, response: ServerResponse): void {
  const keys = received.get(reason) ?? []
  received.set(reason, keys)
  keys.push(key)
  if (keys.length === 1) nodes.get(payer)?.kill('SIGKILL')
  else response.writeHead(keys.length === 2 && reason !== 'call' ? 500 : 200).end()
}

async function start(name: string, addresses: string, url: string): Promise<void> {
  const words = [join(root, 'test/process/payer.mjs'), name, join(directory, name), addresses, url]
  const node = new OsProcess(process.execPath, words)
  nodes.set(name, node)
  await node.says('pays')
}

let restart: (name: string) => Promise<void>
beforeAll(async () => {
  provider = createServer(({ url = '', headers }, response) => {
    answer(url.slice(1), String(headers['payer-node']), String(headers['idempotency-key']), response)
  })
  provider.listen(0, '127.0.0.1')
  await once(provider, 'listening')
  const url = `http://127.0.0.1:${(provider.address() as AddressInfo).port}`
  const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  restart = (name) => start(name, addresses.join(','), url)
  await Promise.all(NAMES.map(restart))
  troupe = await open({ connect: addresses })
})
afterAll(async () => {
  await troupe.close()
  await endAll()
  provider.closeAllConnections()
  provider.close()
  rmSync(directory, { recursive: true, force: true })
})

/** Starts a killed node again, and returns the keys that the provider got. */
async function keysOf(reason: string, count: number): Promise<readonly string[]> {
  await until(() => (received.get(reason)?.length ?? 0) >= count)
  for (const name of NAMES) if (nodes.get(name)?.isRunning === false) await restart(name)
  return received.get(reason) ?? []
}

test('a payment provider gets the same idempotency key again after the node that paid was killed', async () => {
  expect(await troupe.entity(account, 'ann').with(LONG_TIMEOUT).pay('call')).toBe(1)
  const [first, second] = await keysOf('call', 2)
  expect(second).toBe(first)

  await troupe.entity(account, 'ann').with(LONG_TIMEOUT).payLater('timer')
  const timer = await keysOf('timer', 3)
  expect(new Set(timer).size).toBe(1)

  await troupe.queue(payments).send('message', LONG_TIMEOUT)
  const message = await keysOf('message', 3)
  expect(new Set(message).size).toBe(1)

  expect(new Set([first, ...timer, ...message]).size).toBe(3)
})
