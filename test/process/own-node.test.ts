import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { Session } from 'node:inspector/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { defineEntity, defineMap, open } from '../../src/entry/index.ts'
import { troupe as command, freePorts, until } from './os-process.ts'

const visits = defineMap<number>('visits')
const cart = defineEntity('cart', { state: () => 0, handlers: { add: (self) => ++self.state } })
const PATIENT = { timeout: 60_000 }

/** Returns the function that blocks the next engine's thread until a file exists. */
async function watchNextEngine(): Promise<(file: string) => Promise<unknown>> {
  const session = new Session()
  let sessionId = ''
  session.connect()
  session.on('NodeWorker.attachedToWorker', ({ params }) => {
    if (params.workerInfo.title.includes('troupe engine')) sessionId ||= params.sessionId
  })
  await session.post('NodeWorker.enable', { waitForDebuggerOnStart: false })
  onTestFinished(() => session.disconnect())
  return (file) => {
    // The inspector interrupts any code, even another `Atomics.wait`. So the thread blocks in a task of its own.
    const expression = `Promise.resolve().then(() => {
      while (!process.getBuiltinModule('fs').existsSync(${JSON.stringify(file)}))
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20)
    })`
    const message = JSON.stringify({ id: 1, method: 'Runtime.evaluate', params: { expression } })
    return session.post('NodeWorker.sendMessageToWorker', { sessionId, message })
  }
}

test('a replica with a secret and TLS serves and is ready while the thread of its engine hangs, and then returns', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-own-node-'))
  const file = (name: string): string => join(directory, name)
  onTestFinished(() => rmSync(directory, { recursive: true }))
  await command(['certificates', '--directory', directory])
  const [http = '', ...addresses] = (await freePorts(4)).map((port) => `localhost:${port}`)
  const log = (): void => {}
  const start = (at: number, more = {}) =>
    open({
      node: `n${at}`,
      dataDir: file(`n${at}`),
      listen: `${addresses[at]}`,
      join: addresses,
      shards: 2,
      tlsAuthority: file('authority.pem'),
      tlsCertificate: file('localhost.pem'),
      tlsKey: file('localhost-key.pem'),
      secret: 's'.repeat(40),
      logger: { debug: log, info: log, warn: log, error: log },
      ...more,
    })
  const hang = await watchNextEngine()
  const own = await start(0, { http, entities: [cart] })
  const all = [own, await start(1), await start(2)]
  onTestFinished(async () => {
    writeFileSync(file('go'), '')
    await Promise.all(all.map((troupe) => troupe.close()))
  })
  const isReady = async () => (await own.health()).isReady && (await fetch(`http://${http}/ready`)).status === 200
  const isHome = async () => (await own.cluster.status(PATIENT)).answeredBy === 'n0'
  await until(isReady)

  await hang(file('go'))
  await until(async () => !(await isHome()))
  await own.map(visits).increment('all', 1, PATIENT)
  // The first entity starts the renewer, which runs in the thread that hangs.
  expect(await own.entity(cart, 'ann').with(PATIENT).add()).toBe(1)
  await until(isReady)

  writeFileSync(file('go'), '')
  await until(isHome)
  expect((await own.map(visits).get('all', PATIENT))?.value).toBe(1)
  expect(await own.entity(cart, 'ann').with(PATIENT).add()).toBe(2)
})
