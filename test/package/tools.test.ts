import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { DATA_PLACE, freePorts, until } from '../process/os-process.ts'
import { command, PRINTED, PROGRAM, Project, recipe, usePackedFile } from './project.ts'

usePackedFile()

/** The program of the README without `import`, and without `await` at its top level. */
const IMPORT = /^import (\{.*\}) from 'troupe'$/m
const COMMON_JS = `(async () => {\n${PROGRAM.replace(IMPORT, "const $1 = require('troupe')")}})()`
const FOUR_WORKERS = [...Array(4).fill('sent to ann'), 'visit']

/** The lines of four programs, whose visits are counted in any order. */
function linesOf(output: string): string[] {
  const lines = output.trim().split('\n').sort()
  return [...lines.slice(0, 4), lines.length === 8 && lines[7] === 'visit 4' ? 'visit' : output]
}

test('CommonJS runs the program, also on a Node that cannot require ES modules', async () => {
  const project = (await Project.with()).write('app.cjs', COMMON_JS)
  expect(await project.runProgram('node app.cjs')).toMatchObject(PRINTED)
  expect(await project.runProgram('node --no-experimental-require-module app.cjs')).toMatchObject(PRINTED)
})

test('jest runs a node, the memory driver and the simulation with its default settings', async () => {
  const project = (await Project.with('jest')).write('visits.test.js').write(
    'kinds.test.js',
    `const { defineActor, defineMap, memoryDriver, open, TroupeError } = require('troupe')
    const value = { at: new Date(0), tags: new Set(['a']), bytes: Uint8Array.of(1), text: 'ä'.repeat(100) }
    test.each([[{ driver: memoryDriver() }], [{}], [{ dataDir: './inline', engine: 'inline' }]])('%#', async (options) => {
      const troupe = await open(options)
      const map = troupe.map(defineMap('values'))
      await map.set('key', value)
      expect((await map.get('key')).value).toStrictEqual(value)
      const echo = await troupe.spawn(defineActor('echo', { state: () => 0, handlers: { say: (_, text) => text } }))
      expect(await echo.call.say('hi')).toBe('hi')
      await troupe.close()
    })
    test('a part that loads after resetModules knows the classes of the import', async () => {
      const troupe = await open({ driver: memoryDriver() })
      jest.resetModules()
      await expect(troupe.lock('')).rejects.toBeInstanceOf(TroupeError)
      await troupe.close()
    })
    test.each(['simulation', 'driver', 'postgres'])('troupe/%s loads', (name) => {
      expect(Object.keys(require('troupe/' + name))).not.toEqual([])
    })`,
  )
  project.write(
    'workflow.test.js',
    `jest.useFakeTimers()
    const { defineWorkflow, memoryDriver, open } = require('troupe')
    const { replayRuns } = require('troupe/simulation')
    const nap = defineWorkflow('nap', (run) => run.sleep(86400000).then(() => run.step('wake', () => 'awake')))
    test('a day passes under fake timers that are older than the import', async () => {
      const troupe = await open({ driver: memoryDriver(), workflows: [nap] })
      const run = await troupe.workflow(nap).start()
      await jest.advanceTimersByTimeAsync(86400000)
      expect(await run.result()).toBe('awake')
      expect(await replayRuns(troupe, [nap])).toMatchObject({ ok: true })
      await troupe.close()
    })`,
  )
  project.write(
    'timers.test.js',
    `test('the import starts no timer, which could outlast the test', () => {
      const started = jest.spyOn(require('node:timers'), 'setTimeout')
      require('troupe')
      expect(started).not.toHaveBeenCalled()
    })`,
  )
  const { stderr } = await project.run('jest --watchman=false --testTimeout 600000')
  expect(stderr).toMatch(/Tests: +10 passed, 10 total/)
  expect(stderr).not.toMatch(/did not exit|failed to exit|Warning/)
})

test("Vite's server reloads an edited module, whose new handler takes all messages", async () => {
  const project = (await Project.with('vite')).write('lib/emails.js').write('server.mjs')
  project.write('lib/edited.js', recipe('lib/emails.js').replace('sent to', 'mailed to')).write(
    'edit.mjs',
    `import { copyFileSync } from 'node:fs'
    import { setTimeout as sleep } from 'node:timers/promises'
    import { load } from './server.mjs'
    const ask = async ({ emails }) => [...new Set(await Promise.all(Array.from({ length: 30 }, () => emails.request({ to: 'ann' }))))]
    const first = await load()
    console.log(await ask(first))
    // The watcher may miss an edit while it starts.
    while ((await load()) === first) await sleep(500, copyFileSync('lib/edited.js', 'lib/emails.js'))
    console.log(await ask(await load()), await ask(first))
    process.exit()`,
  )
  const { stdout, stderr } = await project.run('node edit.mjs')
  expect(stdout.split('\n').filter((line) => line.startsWith('['))).toEqual([
    "[ 'sent to ann' ]",
    "[ 'mailed to ann' ] [ 'mailed to ann' ]",
  ])
  expect(stderr).toBe('')
})

test('one file from esbuild runs the program where no package is installed', async () => {
  const project = (await Project.with('esbuild')).write('app.cjs', COMMON_JS)
  await project.run(command('npx esbuild'))
  await project.run('esbuild app.cjs --bundle --minify --platform=node --outfile=out/app.cjs')
  const entries = 'app=app.mjs engine-thread=node_modules/troupe/dist/platform/engine-thread.js'
  await project.run(`esbuild ${entries} --bundle --platform=node --format=esm --outdir=two --out-extension:.js=.mjs`)
  await project.run('rm -r node_modules')
  for (const file of ['out/app.mjs', 'out/app.cjs', 'two/app.mjs'])
    expect(await project.runProgram(`node ${file}`)).toMatchObject(PRINTED)
})

test('one file from webpack runs the program where no package is installed', async () => {
  const project = (await Project.with('webpack')).write('webpack.config.cjs').write(
    'build.cjs',
    `require('webpack')(require('./webpack.config.cjs'), (error, stats) => {
      if (error || stats.hasErrors()) throw error ?? new Error(stats.toString())
    })`,
  )
  await project.run('node build.cjs && rm -r node_modules')
  expect(readdirSync(join(project.folder, 'dist'))).toEqual(['app.cjs'])
  expect(await project.runProgram('node dist/app.cjs')).toMatchObject(PRINTED)
})

test('four workers of node:cluster run the program on one directory', async () => {
  const project = (await Project.with()).write('cluster.mjs')
  const { stdout, stderr } = await project.run('node cluster.mjs')
  expect({ lines: linesOf(stdout), stderr }).toEqual({ lines: FOUR_WORKERS, stderr: '' })
})

test('four workers of pm2 run the program on one directory', async () => {
  const project = await Project.with('pm2')
  project.environment.PM2_HOME = join(project.folder, 'pm2')
  const logs = join(project.folder, 'pm2/logs')
  const logged = (kind: string): string =>
    readdirSync(logs)
      .filter((name) => name.includes(kind))
      .map((name) => readFileSync(join(logs, name), 'utf8'))
      .join('')
      .replace(DATA_PLACE, '')
  try {
    await project.run(command('npx pm2'))
    await until(() => logged('-out').match(/visit/g)?.length === 4 || logged('-error') !== '')
    expect({ lines: linesOf(logged('-out')), errors: logged('-error') }).toEqual({ lines: FOUR_WORKERS, errors: '' })
  } finally {
    await project.run('pm2 kill')
  }
})

test('a module in NODE_OPTIONS runs only in the application', async () => {
  const project = await Project.with()
  project.write('setup.cjs', "require('node:fs').appendFileSync('runs', 'x'); process.chdir(__dirname)")
  expect(await project.runProgram(command('NODE_OPTIONS'))).toMatchObject(PRINTED)
  expect(readFileSync(join(project.folder, 'runs'), 'utf8')).toBe('x')
})

test('Deno gets a refusal that names it for a node, and runs the program as a client', async () => {
  const project = await Project.with('deno')
  project.environment.DENO_DIR = join(project.folder, 'deno')
  expect((await project.start(command('deno')).ended).stderr).toContain('TroupeError: a node cannot run under Deno')
  expect(readdirSync(project.folder)).not.toContain('data')
  const [port] = await freePorts(1)
  await project.start(`troupe start --listen 127.0.0.1:${port}`).says('listens on')
  project.write('app.mjs', PROGRAM.replace("dataDir: './data'", `connect: ['127.0.0.1:${port}']`))
  expect(await project.runProgram(command('deno'))).toMatchObject(PRINTED)
})

test.each([
  ['deno', 'troupe'],
  ['bun', 'bun --bun troupe'],
] as const)('with a secret, a client under %s connects to the node of `%s start`', async (runtime, troupe) => {
  const project = await Project.with(runtime)
  Object.assign(project.environment, { DENO_DIR: join(project.folder, 'deno'), TROUPE_SECRET: 's'.repeat(32) })
  const [port] = await freePorts(1)
  await project.start(`${troupe} start --listen 127.0.0.1:${port}`).says('listens on')
  project.write('app.mjs', PROGRAM.replace("dataDir: './data'", `connect: ['127.0.0.1:${port}']`))
  expect(await project.runProgram(command(runtime))).toMatchObject(PRINTED)
})

test('Bun runs the program, an actor, and a second open of the directory', async () => {
  const project = await Project.with('bun')
  expect(await project.runProgram(command('bun'))).toMatchObject(PRINTED)
  project.write(
    'app.mjs',
    `import { defineActor, defineMap, open } from 'troupe'
    const [first, second] = [await open({ dataDir: './data' }), await open({ dataDir: './data' })]
    const echo = await first.spawn(defineActor('echo', { state: () => 0, handlers: { say: async (_, text) => text } }))
    console.log(await echo.call.say('hi'))
    // So many bytes at once are synced in another thread.
    const large = first.map(defineMap('large'))
    await Promise.all(Array.from({ length: 8 }, (_, at) => large.set('' + at, new Uint8Array(900_000), { timeout: 120_000 })))
    await first.close()
    console.log((await second.map(defineMap('visits')).get('ann', { timeout: 120_000 })).value)
    await second.close()`,
  )
  expect(await project.run(command('bun'))).toMatchObject({ stdout: 'hi\n1\n', stderr: '' })
})
