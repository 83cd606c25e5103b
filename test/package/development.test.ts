/** The loop of development: watchers restart a program that holds all kinds of things, and a debugger stops it. */

import { afterEach, beforeAll, expect, test } from 'vitest'
import { blocks } from '../guide/blocks.ts'
import { endAll, freePorts, until } from '../process/os-process.ts'
import { Project, usePackedFile } from './project.ts'

usePackedFile()
afterEach(endAll)

const GUIDE = 'docs/guide/start/development.md'
const WATCHERS = blocks(GUIDE, 'sh').flatMap((block) => block.trim().split('\n'))
let project: Project
beforeAll(async () => {
  project = await Project.with('tsx', 'nodemon')
})

/** Each `ttl` and lease outlasts the test, so the next version prints its line only if nothing waits for them. */
const holding = (version: number, dataDir: string): string => `
  import { defineEntity, defineQueue, open } from 'troupe'
  const [call, ttl] = [{ timeout: '1h' }, '1h']
  const counter = defineEntity('counter', { state: () => ({ count: 0 }), handlers: { add: ({ state }) => ++state.count } })
  const troupe = await open({ dataDir: '${dataDir}', entities: [counter] })
  await troupe.lock('migrate', { ...call, ttl })
  await troupe.campaign('scheduler', { ...call, ttl })
  const jobs = troupe.queue(defineQueue('jobs', { lease: ttl }))
  if (${version} === 1) await jobs.send('the first job', call)
  const job = await new Promise((resolve) => jobs.work(({ value }) => new Promise(() => resolve(value))))
  console.log('version ${version} has ' + job + ', and counts ' + (await troupe.entity(counter, 'a', call).add()))`

const printed = (version: number): string => `version ${version} has the first job, and counts ${version}\n`

test.each(WATCHERS)('under `%s`, each edit starts a program that gets the locks and jobs of the last', async (line) => {
  const dataDir = `./data-${WATCHERS.indexOf(line)}`
  const watcher = project.write('server.mjs', holding(1, dataDir)).start(line)
  for (let version = 1; version < 6; version++) {
    await watcher.says(printed(version))
    project.write('server.mjs', holding(version + 1, dataDir))
  }
  await watcher.says(printed(6))
  expect(watcher.stderr).toBe('')
})

test('under `node --watch`, an actor in a thread logs nothing, and an edit of its module restarts the program', async () => {
  const actor = (word: string): string => `import { defineActor } from 'troupe'
    export const actor = defineActor('a', { isolate: import.meta.url, state: () => 0, handlers: { say: () => '${word}' } })`
  const program = `import { open } from 'troupe'
    import { actor } from './actor.mjs'
    console.log(await (await (await open()).spawn(actor)).call.say())`
  const watcher = project.write('actor.mjs', actor('one')).write('acting.mjs', program).start('node --watch acting.mjs')
  await watcher.says('one\n')
  project.write('actor.mjs', actor('two'))
  await watcher.says('two\n')
  expect(watcher.stderr).toBe('')
})

test('`npm start` gets the locks and jobs of a program that Ctrl-C has ended', async () => {
  await project.run("npm pkg set scripts.start='node server.mjs'")
  for (const version of [1, 2, 3]) {
    const program = project.write('server.mjs', holding(version, './data-npm')).start('npm start')
    await program.says(printed(version))
    expect((await program.end('SIGINT')).stderr).not.toContain('Warning')
  }
})

test('a worker and its server restart in any order', async () => {
  const [port] = await freePorts(1)
  const [server = '', worker = ''] = blocks(GUIDE, 'js').map((code) => code.replace('7400', `${port}`))
  const working = project.write('worker.mjs', worker).start('node --watch worker.mjs')
  const serving = project.write('server.mjs', server).start('node --watch server.mjs')
  await serving.says('sent to ann')
  project.write('server.mjs', server.replace('ann', 'bob'))
  await serving.says('sent to bob')
  project.write('worker.mjs', `${worker.replace('sent', 'mailed')}console.log('edited')`)
  await working.says('edited')
  project.write('server.mjs', server)
  await serving.says('mailed to ann')
  expect(serving.stdout.match(/^\w+ to \w+$/gm)).toEqual(['sent to ann', 'sent to bob', 'mailed to ann'])
})

test('a program goes on after a breakpoint, and has lost only the job and the lock whose time has passed', async () => {
  project.write(
    'paused.mjs',
    `import { once } from 'node:events'
    import { Worker } from 'node:worker_threads'
    import { defineQueue, open } from 'troupe'
    const troupe = await open({ dataDir: './data-paused' })
    const debugging = new Worker(\`
      const session = new (require('node:inspector').Session)()
      session.connectToMainThread()
      session.on('Debugger.paused', () => setTimeout(() => session.post('Debugger.resume'), 12000))
      session.post('Debugger.enable', () => require('node:worker_threads').parentPort.postMessage(0))
      setInterval(() => {}, 1000)\`, { eval: true, execArgv: [] })
    await once(debugging, 'message')
    const [begun, lines] = [new Set(), []]
    let resume
    const resumed = new Promise((resolve) => (resume = resolve))
    await Promise.all(['5s', '10m'].map(async (time, at) => {
      const jobs = troupe.queue(defineQueue(time, { lease: time }))
      const lock = await troupe.lock(time, { ttl: time, timeout: '1h' })
      let runs = 0
      jobs.work(async (_, { result }) => {
        if (++runs === 1 && begun.add(time).size === 2) {
          debugger
          resume()
        }
        await resumed
        result(runs > 1)
      })
      lines[at] = time + ': again ' + (await jobs.request(1, { timeout: '1h' })) + ', lost ' + lock.signal.aborted
    }))
    console.log(lines.join('; '))`,
  )
  const program = project.start('node --inspect=127.0.0.1:0 paused.mjs')
  await until(() => program.stdout.includes('\n') || !program.isRunning)
  expect([program.stdout, program.stderr]).toEqual([
    '5s: again true, lost true; 10m: again false, lost false\n',
    expect.not.stringContaining('EVENT_LOOP_BLOCKED'),
  ])
})
