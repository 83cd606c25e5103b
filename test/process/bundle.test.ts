import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { afterAll, afterEach, expect, test } from 'vitest'
import { endAll, freePorts, OsProcess, root } from './os-process.ts'

const directory = join(root, 'temp', 'bundle')
const thread = join(root, 'dist', 'platform', 'engine-thread.js')
const application = join(directory, 'application.mjs')
mkdirSync(directory, { recursive: true })
// The file is within the package, so that it can import `troupe` by name.
writeFileSync(
  application,
  `
import { defineMap, open } from 'troupe'
const troupe = await open({ dataDir: process.argv[2] })
await troupe.map(defineMap('users')).set('ann', 'Ann')
console.log((await troupe.map(defineMap('users')).get('ann')).value)
await troupe.close()
`,
)
/** Bundle with vite, which is installed because vitest depends on it. */
const { build } = createRequire(createRequire(import.meta.url).resolve('vitest/package.json'))('vite') as {
  readonly build: (config: object) => Promise<unknown>
}

afterEach(endAll)
afterAll(() => rmSync(directory, { recursive: true, force: true }))

async function bundle(name: string, input: Readonly<Record<string, string>>): Promise<string> {
  const outDir = join(directory, name)
  await build({
    configFile: false,
    logLevel: 'error',
    root: directory,
    ssr: { noExternal: true },
    build: { ssr: true, outDir, rollupOptions: { input, output: { entryFileNames: '[name].mjs' } } },
  })
  return outDir
}

test("a bundled application runs if the bundle has the engine's thread as a second entry", async () => {
  const out = await bundle('whole', { application, 'engine-thread': thread })
  const program = new OsProcess(process.execPath, [join(out, 'application.mjs'), join(out, 'data')])
  expect(await program.ended).toMatchObject({ code: 0, stdout: 'Ann\n', stderr: '' })
})

test("a bundled application runs without the file of the engine's thread", async () => {
  const out = await bundle('alone', { application })
  const program = new OsProcess(process.execPath, [join(out, 'application.mjs'), join(out, 'data')])
  expect(await program.ended).toMatchObject({ code: 0, stdout: 'Ann\n', stderr: '' })
})

test('a bundled program serves the HTTP API if the bundle has the file of the telemetry thread, and otherwise runs without the API', async () => {
  const input = join(directory, 'http.mjs')
  writeFileSync(
    input,
    `
import { open } from 'troupe'
const troupe = await open({ http: process.argv[2] })
const answer = await fetch('http://' + process.argv[2] + '/live').catch(() => undefined)
console.log(answer?.status)
await troupe.close()
`,
  )
  const [port = 0] = await freePorts(1)
  const telemetry = join(root, 'dist', 'platform', 'telemetry-thread.js')
  const served = await bundle('served', { http: input, 'engine-thread': thread, 'telemetry-thread': telemetry })
  const silent = await bundle('silent', { http: input, 'engine-thread': thread })
  const run = (out: string): OsProcess =>
    new OsProcess(process.execPath, [join(out, 'http.mjs'), `127.0.0.1:${port}`], { TROUPE_SECRET: 's'.repeat(32) })
  expect(await run(served).ended).toMatchObject({ code: 0, stdout: '200\n', stderr: '' })
  const { code, stdout, stderr } = await run(silent).ended
  expect({ code, stdout }).toEqual({ code: 0, stdout: 'undefined\n' })
  expect(stderr).toContain('there is no console')
})

test('the threads that sync slow disks also run in a bundled application', async () => {
  const input = join(directory, 'sync.mjs')
  writeFileSync(
    input,
    `
import { openSync } from 'node:fs'
import { DiskThreads } from ${JSON.stringify(join(root, 'dist', 'platform', 'disk', 'disk-thread.js'))}
const threads = new DiskThreads()
threads.sync(openSync(process.argv[1], 'r+'), (error) => {
  console.log(error?.message ?? 'synced')
  threads.close()
})
`,
  )
  const file = join(await bundle('sync', { sync: input }), 'sync.mjs')
  expect(await new OsProcess(process.execPath, [file]).ended).toMatchObject({ code: 0, stdout: 'synced\n', stderr: '' })
})
