import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import type { OpenOptions } from '../../src/api/runtime/options.ts'
import {
  defineActor,
  defineEntity,
  defineMap,
  defineQueue,
  defineTopic,
  open,
  type Troupe,
} from '../../src/entry/index.ts'
import { Handshake } from '../../src/native/format/wire/handshake.ts'
import { HANDSHAKE_LIMITS, shakeHands, systemCrypto } from '../../src/platform/network/handshake.ts'
import { connectLocalSocket, socketPath } from '../../src/platform/network/local-socket.ts'
import { endAll, freePorts, OsProcess, until } from './os-process.ts'

const LONG_TIMEOUT = { timeout: 180_000 }
const opened: Troupe[] = []
let directory: string
let dataDir: string
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'troupe-sharing-'))
  dataDir = join(directory, 'data')
})
afterEach(async () => {
  await endAll()
  await Promise.all(opened.splice(0).map((troupe) => troupe.close()))
  rmSync(directory, { recursive: true, force: true })
})

async function load(options: OpenOptions = {}): Promise<Troupe> {
  const troupe = await open({ dataDir, shards: 4, ...options })
  opened.push(troupe)
  return troupe
}

describe('a second `open` of a directory in one process', () => {
  const users = defineMap<string>('users')
  const jobs = defineQueue<number>('jobs')
  const answers = async (troupe: Troupe, queue = jobs) =>
    new Set(await Promise.all(Array.from({ length: 20 }, (_, at) => troupe.queue(queue).request(at, LONG_TIMEOUT))))

  test('calls at the same time get one node, which goes on when its Troupe closes', async () => {
    const troupes = await Promise.all([load(), load(), load()])
    for (const [at, troupe] of troupes.entries()) {
      expect((await troupe.map(users).get('last', LONG_TIMEOUT))?.value).toBe(at === 0 ? undefined : `${at - 1}`)
      await troupe.map(users).set('last', `${at}`, LONG_TIMEOUT)
      await troupe.close()
    }
    expect(() => readFileSync(join(dataDir, 'lock'))).toThrow('ENOENT')
  })

  test('a Troupe that asks for another node is refused, and learns the option', async () => {
    await load({ node: 'one' })
    await expect(load({ node: 'two' })).rejects.toMatchObject({
      code: 'DIRECTORY_IN_USE',
      message: expect.stringMatching(/^this process runs a node .* `node` is one, but here it is two/),
    })
  })

  test('the local socket of a node opens only for the key in its lock', async () => {
    await load()
    const { key } = JSON.parse(readFileSync(join(dataDir, 'lock'), 'utf8')).invitation
    ;(await connectLocalSocket(key)).close()
    await expect(connectLocalSocket(`${key}0`)).rejects.toMatchObject({ code: 'UNREACHABLE' })
    // Other users can see the name of the socket, so the name alone must not be enough.
    for (const secret of [undefined, Buffer.from(`${key}0`)]) {
      const self = { role: 'client', cluster: '', node: '', generation: 0, address: '', secret } as const
      const handshake = new Handshake('dialer', self, systemCrypto)
      const result = await new Promise((done) =>
        shakeHands(connect(socketPath(key)), handshake, { ...HANDSHAKE_LIMITS, timeoutMs: LONG_TIMEOUT.timeout }, done),
      )
      expect(result).toMatchObject({ type: 'refused', error: { code: 'UNAUTHENTICATED' } })
    }
  })

  test('its workers replace the earlier workers of the same queue and namespace, and no others', async () => {
    const others = defineQueue<number>('others')
    const [old, foreign] = [await load(), await load({ namespace: 'foreign' })]
    for (const queue of [jobs, others]) old.queue(queue).work((_, context) => context.result('old'))
    foreign.queue(jobs).work((_, context) => context.result('foreign'))
    const next = await load()
    const workers = [1, 2].map(() => next.queue(jobs).work((_, context) => context.result('new')))
    expect(await answers(old)).toEqual(new Set(['new']))
    expect(await answers(next, others)).toEqual(new Set(['old']))
    expect(await answers(foreign)).toEqual(new Set(['foreign']))
    await workers[1]?.close()
    expect(await answers(next)).toEqual(new Set(['new']))
  })

  test('a worker that the earlier Troupe starts too late ends at once', async () => {
    const [old, next] = [await load(), await load()]
    next.queue(jobs).work((_, context) => context.result('new'))
    await old.queue(jobs).work((_, context) => context.result('old')).ended
    expect(await answers(old)).toEqual(new Set(['new']))
  })

  test('its entities replace the earlier ones and keep their state, through many reloads', async () => {
    const versionOf = (version: number) =>
      defineEntity('counter', {
        state: () => ({ count: 0 }),
        handlers: { add: (self) => `${version}: ${++self.state.count}` },
      })
    const ids = ['a', 'b', 'c', 'd', 'e', 'f']
    const first = versionOf(1)
    const oldest = await load({ entities: [first] })
    for (const id of ids) await oldest.entity(first, id).with(LONG_TIMEOUT).add()
    for (let version = 2; version <= 6; version++) {
      const counter = versionOf(version)
      const troupe = await load({ entities: [counter] })
      for (const id of ids)
        expect(await troupe.entity(counter, id).with(LONG_TIMEOUT).add()).toBe(`${version}: ${version}`)
    }
    expect(await oldest.entity(first, 'a').with(LONG_TIMEOUT).add()).toBe('6: 7')
  })

  test('its loop over a group ends the earlier loop, and gets all further records', async () => {
    const events = defineTopic<string>('events')
    const seen: string[] = []
    const follow = async (troupe: Troupe, name: string) => {
      for await (const { records } of troupe
        .topic(events)
        .subscribe({ group: 'all', from: 'earliest', autoCommit: true }))
        seen.push(...records.map(({ value }) => `${name} ${value}`))
    }
    const old = await load()
    const loop = follow(old, 'old')
    await old.topic(events).publish('first', LONG_TIMEOUT)
    await until(() => seen.length > 0)
    void follow(await load(), 'new')
    await loop
    await old.topic(events).publish('second', LONG_TIMEOUT)
    await until(() => seen.includes('new second'))
    expect(seen.filter((line) => line.startsWith('old'))).toEqual(['old first'])
  })

  test('its singleton ends the earlier task, and its actors take the names of earlier ones', async () => {
    const steps: string[] = []
    const start = async (version: string) => {
      const troupe = await load()
      const task = troupe.singleton('planner', async ({ signal }) => {
        steps.push(`${version} begins`)
        await new Promise((done) => signal.addEventListener('abort', done))
        steps.push(`${version} ends`)
      })
      task.catch(() => steps.push(`${version} fails`))
      await until(() => steps.includes(`${version} begins`))
      const teller = defineActor('teller', { state: () => 0, handlers: { tell: () => version } })
      await troupe.spawn(teller, { name: 'local' })
      await troupe.actors.register('global', await troupe.spawn(teller), LONG_TIMEOUT)
      return { troupe, teller }
    }
    const { troupe: old, teller } = await start('old')
    await start('new')
    expect(steps).toEqual(['old begins', 'old ends', 'new begins'])
    expect(old.whereis('local')).toBeUndefined()
    expect(await (await old.actors.lookup<typeof teller>('global', LONG_TIMEOUT))?.call.tell()).toBe('new')
  })
})

describe('the workers of node:cluster', () => {
  /** Each worker counts on, and prints each count that was acknowledged. The primary replaces a worker that dies. */
  function startWorkers(options: object): OsProcess {
    const file = join(directory, 'workers.mjs')
    writeFileSync(
      file,
      `import cluster from 'node:cluster'
      import { writeSync } from 'node:fs'
      import { defineMap, open } from '${new URL('../../bundle/index.js', import.meta.url)}'
      if (cluster.isPrimary) {
        for (let at = 0; at < 3; at++) cluster.fork()
        cluster.on('exit', () => cluster.fork())
      } else {
        const counts = (await open(${JSON.stringify({ dataDir, ...options })})).map(defineMap('counts'))
        for (let expected = 1; ; expected++) {
          const { value } = await counts.update('' + process.pid, (count = 0) => count + 1, { timeout: 180_000 })
          if (value !== expected) throw new Error('the count is ' + value + ' instead of ' + expected)
          if (value % 20 === 0) writeSync(1, process.pid + '\\n')
        }
      }`,
    )
    return new OsProcess(process.execPath, [file], {}, { terminal: true })
  }

  test('they lose no write and repeat none when the worker with the node is killed, again and again', async () => {
    const [port] = await freePorts(1)
    const workers = startWorkers({ listen: `127.0.0.1:${port}`, logLevel: 'error' })
    const killed: string[] = []
    const allWrite = (): Promise<void> => {
      workers.stdout = ''
      const writers = () => new Set(workers.stdout.split('\n').filter((pid) => pid !== '' && !killed.includes(pid)))
      return until(() => writers().size === 3 || workers.stderr !== '')
    }
    for (let round = 0; round < 4; round++) {
      await allWrite()
      const { pid } = JSON.parse(readFileSync(join(dataDir, 'lock'), 'utf8'))
      process.kill(pid, 'SIGKILL')
      killed.push(`${pid}`)
    }
    await allWrite()
    expect(workers.stderr).toBe('')
    await expect(load()).rejects.toMatchObject({ code: 'DIRECTORY_IN_USE' })
  })
})

describe('a program with two Troupes on one directory', () => {
  function run(code: string): OsProcess {
    const file = join(directory, 'two.mjs')
    writeFileSync(
      file,
      `import cluster from 'node:cluster'
      import { defineMap, defineQueue, handleSignals, open } from '${new URL('../../bundle/index.js', import.meta.url)}'
      const load = () => open({ dataDir: ${JSON.stringify(dataDir)}, shards: 2, logLevel: 'error' })
      const jobs = defineQueue('jobs', { maxAttempts: 2, retry: () => 0 })
      const LONG_TIMEOUT = { timeout: 180_000 }
      ${code}`,
    )
    return new OsProcess(process.execPath, [file], {}, { terminal: true })
  }

  test('on SIGTERM it ends only when the handlers of both have finished', async () => {
    const program = run(`
      const [old, next] = [await load(), await load()]
      for (const troupe of [old, next]) handleSignals(troupe, { timeout: 180_000 })
      next.queue(jobs).work(async () => {
        process.kill(process.pid, 'SIGTERM')
        while (await old.cluster.status().then(() => true, () => false));
        await next.map(defineMap('m')).set('late', 1, LONG_TIMEOUT)
        console.log('finished')
      })
      await next.queue(jobs).send(1, LONG_TIMEOUT)`)
    expect(await program.ended).toMatchObject({ code: 0, stdout: 'finished\n' })
  })

  test('a message that kills it becomes a dead letter, also if it has taken the node over', async () => {
    // Each process takes the node over from a Troupe that closes, and handles messages in a guest.
    const program = run(`
      if (cluster.isPrimary) {
        cluster.fork({ FIRST: '1' })
        cluster.on('exit', (_, code) => code === 0 || cluster.fork())
      } else {
        const [first, host] = [await load(), await load()]
        await first.close()
        await host.cluster.status(LONG_TIMEOUT)
        const queue = (await load()).queue(jobs)
        if (process.env.FIRST) await queue.send(1, LONG_TIMEOUT)
        queue.work((_, { attempt }) => {
          console.log('attempt', attempt)
          process.kill(process.pid, 'SIGKILL')
        })
        while ((await queue.stats(LONG_TIMEOUT)).dead === 0);
        process.exit()
      }`)
    await until(() => !program.isRunning || program.stdout.split('\n').length > 6)
    expect(program.stdout).toBe(`${'attempt 1\n'.repeat(4)}attempt 2\n`)
  })

  test.runIf(process.platform === 'linux')(
    'it goes on when the disk is full, as a program with one Troupe does',
    async () => {
      const program = run(`
      const fs = await import('node:fs')
      const [host, guest] = [await load(), await load()]
      await guest.map(defineMap('m')).set('k', 1, LONG_TIMEOUT)
      const isLog = (fd) => fs.existsSync('/proc/self/fd/' + fd) && /log-/.test(fs.readlinkSync('/proc/self/fd/' + fd))
      for (let fd = 3; fd < 500; fd++) if (isLog(fd)) (fs.closeSync(fd), fs.openSync('/dev/full', 'w'))
      await guest.map(defineMap('m')).set('k', 2, { timeout: 2000 }).catch(() => {})
      if (!host.signal.aborted) await new Promise((done) => host.signal.addEventListener('abort', done))
      console.log(await load().catch(({ message }) => /its node has stopped/.test(message)))
      await host.close()
      await guest.map(defineMap('m')).set('k', 3, LONG_TIMEOUT)
      await guest.close()`)
      expect(await program.ended).toMatchObject({ code: 0, stdout: 'true\n' })
    },
  )
})
