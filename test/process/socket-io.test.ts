import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { required } from '../../src/base/assert.ts'
import { defineMap, open } from '../../src/entry/index.ts'
import { Client } from '../unit/integration/socket.io/servers.ts'
import { endAll, freePorts, OsProcess, root, until } from './os-process.ts'

test('the clients of three replicas get each event once while a leader is killed, and its client recovers', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-sockets-'))
  onTestFinished(() => endAll().then(() => rmSync(directory, { recursive: true, force: true })))
  const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  const replicas = (await freePorts(3)).map((port, at) => {
    const node = `n${at + 1}`
    const started = new OsProcess(process.execPath, [join(root, 'test/process/socket-node.mjs')], {
      PORT: `${port}`,
      TROUPE_NODE: node,
      TROUPE_CLUSTER: 'chat',
      TROUPE_LISTEN: addresses[at] ?? '',
      TROUPE_JOIN: addresses.join(','),
      TROUPE_DATA_DIR: join(directory, node),
    })
    return { node, port, started, client: new Client(port) }
  })
  for (const { node, port, started, client } of replicas) {
    await started.says('listens on')
    await client.moveTo(port)
    client.socket.on('ask', (done) => done(true))
    await client.socket.emitWithAck('enter', node)
  }
  await using observer = await open({ connect: addresses })
  const countSessions = async (): Promise<number> => {
    let stored = 0
    for await (const { value } of observer.map(defineMap<{ state: string }>('socket.io')).scan()) {
      if (value.state.includes('chat')) stored++
    }
    return stored
  }
  await expect.poll(countSessions).toBe(3)
  const { groups } = await observer.cluster.status()
  const victim = required(
    replicas.find(({ node }) => node === groups.at(-1)?.leader),
    'a leader',
  )
  const survivors = replicas.filter((one) => one !== victim)
  const [first, second] = [required(survivors[0], 'a survivor'), required(survivors[1], 'a survivor')]
  const survey = () => first.client.socket.emitWithAck('survey')
  await expect.poll(survey).toEqual([
    ['n1', 'n2', 'n3'],
    [true, true, true],
    [1, 1],
  ])

  let said = 0
  const talk = setInterval(() => {
    first.client.socket.emit('say', ++said)
    second.client.socket.emit('say', -said)
  }, 10)
  onTestFinished(() => clearInterval(talk))
  await victim.client.until(20)
  const { id } = victim.client.socket
  await victim.started.end('SIGKILL')
  await until(() => victim.client.socket.disconnected)
  // On a busy machine, elections could take longer than a recovery waits.
  await expect.poll(countSessions).toBe(3)
  await second.client.until(said + 1)
  await victim.client.moveTo(second.port)
  await victim.client.until(said + 20)
  clearInterval(talk)

  expect(victim.client.socket).toMatchObject({ recovered: true, id })
  const numbers = Array.from({ length: said }, (_, at) => at + 1)
  for (const { client } of replicas) {
    await Promise.all([client.until(said), client.until(-said)])
    const notes = client.notes.map(Number)
    expect([notes.filter((note) => note > 0), notes.filter((note) => note < 0).map(Math.abs)]).toEqual([
      numbers,
      numbers,
    ])
  }
  await expect.poll(survey).toEqual([['n1', 'n2', 'n3'], [true, true, true], [2]])
})
