import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, afterEach, expect, test } from 'vitest'
import type { ClusterAnswer } from '../../src/tool/server/schema/answer/cluster.ts'
import type { ReceivedAnswer } from '../../src/tool/server/schema/answer/work.ts'
import { endAll, freePorts, main, OsProcess, root, until } from './os-process.ts'

const home = mkdtempSync(join(tmpdir(), 'troupe-http-'))
afterEach(endAll)
afterAll(() => rmSync(home, { recursive: true, force: true }))

const program = join(root, 'test', 'process', 'http-program.mjs')

async function token(...words: readonly string[]): Promise<string> {
  const { stdout } = await new OsProcess(process.execPath, [main, 'token', ...words], { HOME: home }).ended
  return stdout.trim()
}

test('a token without grants ends after 12 hours, unless `--for` names another time', async () => {
  const hoursOf = async (...words: readonly string[]): Promise<number | undefined> => {
    const { until } = JSON.parse(await token('--json', ...words))
    return until && Math.ceil((until - Date.now()) / 3_600_000)
  }
  expect([await hoursOf(), await hoursOf('--namespace', 'shop'), await hoursOf('--for', '2d')]).toEqual([12, 12, 48])
  expect(await hoursOf('--grant', 'read:cluster')).toBeUndefined()
})

/** The status of an answer and its JSON; undefined if nobody answers. */
async function ask(url: string, options: RequestInit = {}): Promise<{ status: number; body: unknown } | undefined> {
  const response = await fetch(url, options).catch(() => undefined)
  return response && { status: response.status, body: await response.json() }
}

test('the health checks of a node answer while the event loop of its application is blocked, and a taken HTTP port causes only a warning', async () => {
  const [port = 0] = await freePorts(1)
  const file = join(home, 'go-on')
  const first = new OsProcess(process.execPath, [program, `127.0.0.1:${port}`, file], { HOME: home })
  await first.says('open')
  await until(async () => (await ask(`http://127.0.0.1:${port}/ready`))?.status === 200)
  const headers = { authorization: `Bearer ${await token()}` }
  for (const path of ['live', 'ready', 'status']) {
    expect(await ask(`http://127.0.0.1:${port}/${path}`, { headers })).toMatchObject({ status: 200 })
  }
  expect(await (await fetch(`http://127.0.0.1:${port}/metrics`, { headers })).text()).toContain('troupe_node_answered')
  expect(first.stdout).not.toContain('free')
  writeFileSync(file, '')
  await first.says('free')
  const second = new OsProcess(process.execPath, [program, `127.0.0.1:${port}`], { HOME: home })
  await second.says('open')
  await until(() => second.stderr.includes('choose another `http` address'))
})

test('after SIGTERM, the health check `/ready` fails first while other requests are still served, and live streams end at once', async () => {
  const [port = 0] = await freePorts(1)
  const served = new OsProcess(process.execPath, [program, `127.0.0.1:${port}`], { HOME: home })
  await served.says('open')
  const url = `http://127.0.0.1:${port}`
  const headers = { authorization: `Bearer ${await token()}` }
  await until(async () => (await ask(`${url}/ready`))?.status === 200)
  const stream = await fetch(`${url}/api/live?get=maps`, { headers })
  served.kill('SIGTERM')
  await until(async () => (await ask(`${url}/ready`))?.status === 503)
  expect(await stream.text()).toContain('begun')
  expect(await ask(`${url}/live`)).toMatchObject({ status: 200 })
  expect(await ask(`${url}/api/maps`, { headers })).toMatchObject({ status: 200 })
  expect(await served.ended).toMatchObject({ code: 0, stderr: '' })
})

test.for(['retire', 'lose its locks'])('`/ready` of a client fails when the program is to %s', async (event) => {
  const [listen, http] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`)
  const code = `
    import { memoryDriver, open } from 'troupe'
    let isAway = false
    const locks = { ...memoryDriver(), ping: async () => { if (isAway) throw new Error('away') } }
    await open({ listen: '${listen}' })
    const troupe = await open({ connect: ['${listen}'], http: '${http}', drivers: { locks } })
    process.on('SIGHUP', () => ${event === 'retire' ? 'troupe.retire()' : 'isAway = true'})
    console.log('open')`
  const client = new OsProcess(process.execPath, ['--input-type=module', '-e', code], { HOME: home })
  await client.says('open')
  await until(async () => (await ask(`http://${http}/ready`))?.status === 200)
  client.kill('SIGHUP')
  const body = { state: event === 'retire' ? 'stopping' : 'unavailable' }
  await expect.poll(() => ask(`http://${http}/ready`)).toMatchObject({ status: 503, body })
})

test('the HTTP server of any node accepts the same token, answers for the whole cluster, and reports a lost quorum', async () => {
  const ports = await freePorts(6)
  const join = ports.slice(0, 3).map((port) => `127.0.0.1:${port}`)
  const urls = ports.slice(3).map((port) => `http://127.0.0.1:${port}`)
  const nodes = join.map((listen, at) => {
    const words = [
      '--listen',
      listen,
      '--join',
      join.join(),
      '--http',
      `127.0.0.1:${ports[at + 3]}`,
      '--node',
      `n${at}`,
    ]
    return new OsProcess(process.execPath, [main, 'start', ...words], { HOME: home, TROUPE_SECRET: 's'.repeat(32) })
  })
  const { stdout } = await new OsProcess(process.execPath, [main, 'token'], { TROUPE_SECRET: 's'.repeat(32) }).ended
  const headers = { authorization: `Bearer ${stdout.trim()}`, 'content-type': 'application/json' }
  for (const url of urls) await until(async () => (await ask(`${url}/writable`))?.status === 200)
  const post = async (node: number, path: string, body: unknown): Promise<unknown> => {
    const answer = await ask(`${urls[node]}/api/${path}`, { method: 'POST', headers, body: JSON.stringify(body) })
    expect(answer).toMatchObject({ status: 200 })
    return answer?.body
  }
  await post(0, 'messages?queue=jobs', { value: 1 })
  const { messages } = (await post(1, 'receive?queue=jobs', undefined)) as ReceivedAnswer
  await post(2, 'settle?queue=jobs', { receipt: messages[0]?.receipt, outcome: 'acknowledge' })
  const large = (await post(0, 'messages?queue=large', { value: 'x'.repeat(1_500_000) })) as { readonly id: string }
  const shown = await ask(`${urls[1]}/api/message?queue=large&payloads=true&id=${large.id}`, { headers })
  expect(shown?.body).toMatchObject({ valueBytes: 1_500_006, headers: {} })

  for (const node of nodes.slice(1)) node.kill('SIGKILL')
  await until(async () => {
    const answer = await ask(`${urls[0]}/api/cluster`, { headers })
    const { problems } = (answer?.body ?? { problems: [] }) as ClusterAnswer
    return problems.some(({ message }) => message.startsWith('NO_QUORUM shard'))
  })
  await expect.poll(() => ask(`${urls[0]}/ready`)).toMatchObject({ status: 503 })
  expect(await ask(`${urls[0]}/live`)).toMatchObject({ status: 200 })
  expect(await ask(`${urls[0]}/writable`)).toMatchObject({
    status: 503,
    body: { reasons: expect.arrayContaining([expect.stringMatching(/^NO_QUORUM shard .*\b3\b/)]) },
  })
})
