/** Runs the worker in `examples/python/` against three real nodes. */

import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { afterEach, expect, test } from 'vitest'
import type { Answers } from '../../src/tool/server/schema/answer/table.ts'
import { blocks } from '../guide/blocks.ts'
import { endAll, freePorts, main, OsProcess, root, until } from '../process/os-process.ts'

const HAS_PYTHON = spawnSync('python3', ['--version']).status === 0
const SECRET = { TROUPE_SECRET: 's'.repeat(32) }
const GRANTS = ['consume:queue:documents', 'write:map:word-counts', 'write:queue:notifications']

afterEach(endAll)

async function token(grants: readonly string[]): Promise<string> {
  const words = [main, 'token', ...grants.flatMap((grant) => ['--grant', grant])]
  return (await new OsProcess(process.execPath, words, SECRET).ended).stdout.trim()
}

/** Starts three nodes and the worker. The worker begins at the first node, and the test asks the last one. */
async function start() {
  const addresses = (await freePorts(6)).map((port) => `127.0.0.1:${port}`)
  const peers = addresses.slice(0, 3)
  const urls = addresses.slice(3).map((address) => `http://${address}`)
  const nodes = peers.map((listen, at) => {
    const words = ['--shards', '2', '--listen', listen, '--join', peers.join(), '--http', addresses[at + 3] ?? '']
    return new OsProcess(process.execPath, [main, 'start', ...words], SECRET)
  })
  const [admin, limited] = await Promise.all([token(['admin']), token(GRANTS)])
  for (const url of urls) await until(async () => (await fetch(`${url}/writable`).catch(() => undefined))?.ok === true)
  const api = async <Place extends keyof Answers>(place: Place, query: string, body?: object) => {
    const [method = '', path] = place.split(' ')
    const headers = { authorization: `Bearer ${admin}`, 'content-type': 'application/json' }
    const answer = await fetch(`${urls[2]}${path}?${query}`, {
      method,
      headers,
      body: body ? JSON.stringify(body) : null,
    })
    return (await answer.json()) as Partial<Answers[Place]>
  }
  const worker = new OsProcess('python3', ['-B', join(root, 'examples', 'python', 'count_words.py')], {
    TROUPE_URLS: urls.join(),
    TROUPE_TOKEN: limited,
    LEASE_SECONDS: '3',
    GRACE_SECONDS: '0.2',
    no_proxy: '*',
  })
  return { nodes, api, worker }
}

const document = (name: string, pages: number) => ({
  value: { name, pages: Array.from({ length: pages }, () => 'two words') },
  deduplicate: name,
})

test.skipIf(!HAS_PYTHON)(
  'the worker in Python reports results, progress and failures, survives the loss of its node, and gives its messages back at SIGTERM',
  async () => {
    const { nodes, api, worker } = await start()
    const send = (...messages: object[]) =>
      until(async () => (await api('POST /api/messages/send', 'queue=documents', { messages })).items !== undefined)
    const stateOf = (name: string) => api('GET /api/result', `queue=documents&deduplicate=${name}`)
    const reaches = (name: string, state: string) => until(async () => (await stateOf(name)).state === state)
    const progresses = (name: string) => until(async () => (await stateOf(name)).progress !== undefined)

    const broken = { value: { name: 'broken', pages: [7] }, deduplicate: 'broken' }
    await send(document('a', 1), document('b', 2), broken, { value: 'no document', deduplicate: 'wrong' })
    for (const name of ['a', 'b']) await reaches(name, 'done')
    expect(await stateOf('b')).toMatchObject({ result: { words: 4 } })
    await reaches('wrong', 'dead')
    expect(await stateOf('wrong')).toMatchObject({ error: { name: 'Reject', message: 'a document needs pages' } })
    await until(async () => (await stateOf('broken')).error?.stack?.includes('count_words.py') === true)

    await send(document('long', 60))
    await until(async () => ['leased', 'done'].includes((await stateOf('long')).state ?? ''))
    nodes[0]?.kill('SIGKILL')
    await reaches('long', 'done')
    await until(async () => (await api('GET /api/value', 'map=word-counts&key=long')).value === 120)
    const notes = async () => (await api('GET /api/messages', 'queue=notifications&payloads=true')).items ?? []
    await until(async () => (await notes()).length >= 3)
    const texts = (await notes()).map(({ value }) => value as string)
    expect(texts.sort()).toEqual(['a has 2 words', 'b has 4 words', 'long has 120 words'])

    await send(document('endless', 20_000))
    await progresses('endless')
    worker.kill('SIGTERM')
    expect(await worker.ended).toMatchObject({ code: 0 })
    await reaches('endless', 'waiting')
  },
)

test.skipIf(!HAS_PYTHON)(
  'the client in Python takes a body above the limit for an error, not for an outage',
  async () => {
    const program = `
from troupe_worker import Client, TroupeError
client = Client(["http://127.0.0.1"], "token")
client._send = lambda *_: print("sent")
try:
    client.call("POST", "messages", {}, {"value": "x" * 7_000_000})
except TroupeError as error:
    print(error.code)`
    const python = new OsProcess('python3', ['-B', '-c', program], { PYTHONPATH: join(root, 'examples', 'python') })
    expect((await python.ended).stdout.trim()).toBe('TOO_LARGE')
  },
)

test.skipIf(!HAS_PYTHON)('the worker of the guide on other languages answers a request', async () => {
  const [listen = '', http = ''] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`)
  const node = new OsProcess(process.execPath, [main, 'start', '--listen', listen, '--http', http], SECRET)
  await until(async () => (await fetch(`http://${http}/writable`).catch(() => undefined))?.ok === true)
  const [sample = ''] = blocks('docs/guide/operate/other-languages.md', 'python')
  const program = `make_pdf = "{}.pdf".format\n${sample.replace(/http:[^"]+/g, `http://${http}`)}`
  const worker = new OsProcess('python3', ['-B', '-c', program], {
    PYTHONPATH: join(root, 'examples', 'python'),
    TOKEN: await token(['consume:queue:invoices', 'write:queue:emails']),
    no_proxy: '*',
  })
  const answer = await fetch(`http://${http}/api/request?queue=invoices&wait=25s`, {
    method: 'POST',
    headers: { authorization: `Bearer ${await token(['admin'])}`, 'content-type': 'application/json' },
    body: JSON.stringify({ value: { order: 7 } }),
  })
  expect(await answer.json()).toMatchObject({ result: '7.pdf' })
  await Promise.all([worker.end(), node.end()])
})
