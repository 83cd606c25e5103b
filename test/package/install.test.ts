import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { SUPPORTED } from '../../src/platform/system/library-versions.ts'
import { freePorts, root } from '../process/os-process.ts'
import { command, PRINTED, Project, usePackedFile } from './project.ts'

usePackedFile()

test('npm installs one package of at most 12 MB and 1,500 files, without a warning', async () => {
  const project = await Project.empty()
  expect((await project.run(`${command('npm install')} --no-audit`)).stderr).toBe('')
  expect(await project.runProgram('node app.mjs')).toMatchObject(PRINTED)
  const modules = join(project.folder, 'node_modules')
  expect(readdirSync(modules).filter((name) => !name.startsWith('.'))).toEqual(['troupe'])
  const files = readdirSync(modules, { recursive: true, encoding: 'utf8' }).map((path) => statSync(join(modules, path)))
  expect(files.length).toBeLessThanOrEqual(1500)
  expect(files.reduce((bytes, { size }) => bytes + size, 0)).toBeLessThanOrEqual(12_000_000)
})

/** Gives a project a stand-in for each peer, as a prerelease of an unsupported version. */
async function addPeers(project: Project): Promise<void> {
  const names = Object.keys(SUPPORTED)
  for (const [at, name] of names.entries()) {
    project.write('package/package.json', JSON.stringify({ name, version: '0.1.0-rc.1', exports: './index.js' }))
    project.write(
      'package/index.js',
      'exports.Store = exports.Adapter = exports.RateLimiterRedis = class extends Map {}',
    )
    await project.run(`tar -czf peer-${at}.tgz package && rm -r package`)
  }
  const dependencies = Object.fromEntries(names.map((name, at) => [name, `file:./peer-${at}.tgz`]))
  project.write('package.json', JSON.stringify({ private: true, dependencies }))
}

/** Loads all entries, each of which must find its stand-in and warn of it. */
async function expectWarnings(project: Project, start: string): Promise<void> {
  const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  const entries = Object.keys(exports).filter((entry) => entry !== './package.json')
  project.write('app.mjs', entries.map((entry) => `import 'troupe${entry.slice(1)}'\n`).join(''))
  const named = (await project.run(start)).stderr.match(/(?<=supports )\S+(?= .*found 0\.1\.0-rc\.1: run)/g)
  // These two have no entry.
  expect([...(named ?? []), '@aws-sdk/client-s3', '@opentelemetry/api'].sort()).toEqual(Object.keys(SUPPORTED))
}

test('npm installs the package beside any version of its peers, and only their entries warn', async () => {
  const project = await Project.empty()
  await addPeers(project)
  expect((await project.run(`${command('npm install')} --no-audit --strict-peer-deps`)).stderr).toBe('')
  expect(await project.runProgram('node app.mjs')).toMatchObject(PRINTED)
  await expectWarnings(project, 'node app.mjs')
})

test.each([
  ['pnpm', 'pnpm', 'pnpm add', 'node app.mjs'],
  ['Yarn 1', 'yarn', 'yarn add', 'node app.mjs'],
  ["Yarn with Plug'n'Play", '@yarnpkg/cli-dist', 'yarn add', 'yarn node app.mjs'],
] as const)(
  '%s installs the package beside any version of its peers, and with no word of install scripts',
  async (_, tool, add, start) => {
    const [tools, project] = await Promise.all([Project.with(tool), Project.empty()])
    // These tools keep their stores in the home directory.
    Object.assign(project.environment, {
      HOME: tools.folder,
      // For root, Yarn 1 has a cache elsewhere, which may have an older package of this version.
      YARN_CACHE_FOLDER: `${tools.folder}/cache`,
      PATH: `${tools.folder}/node_modules/.bin:${process.env.PATH}`,
    })
    if (tool === 'yarn') tools.write('.yarnrc', 'disable-self-update-check true\n')
    await addPeers(project)
    const { stdout, stderr } = await project.run(command(add) + (tool === 'pnpm' ? ' --strict-peer-dependencies' : ''))
    expect(stdout + stderr).not.toMatch(/\bwarn(ing)?\b|script|must be built/i)
    expect(await project.runProgram(start)).toMatchObject(PRINTED)
    await expectWarnings(project, start)
  },
)

test('an install from a git URL builds the package, and fetches none of the tools that test it', async () => {
  const project = await Project.empty()
  // A repository with the files of this checkout, also those that are not committed.
  const files = `git -C '${root}' ls-files -z --cached --others --exclude-standard`
  await project.run(
    `mkdir source && ${files} | tar -c -C '${root}' --null --ignore-failed-read -T - | tar -x -C source`,
  )
  await project.run(
    'cd source && git init -q && git add . && git -c user.name=t -c user.email=t@example.org commit -qm t',
  )
  // npm writes the log of the install within the clone here, too.
  project.environment.npm_config_logs_dir = join(project.folder, 'logs')
  expect((await project.run(`npm install --no-audit git+file://${project.folder}/source`)).stderr).toBe('')
  expect(await project.runProgram('node app.mjs')).toMatchObject(PRINTED)
  const logs = readdirSync(join(project.folder, 'logs')).map((name) => join(project.folder, 'logs', name))
  const fetched = logs.flatMap((log) => readFileSync(log, 'utf8').match(/http (fetch|cache) .*\.tgz/g) ?? []).join('\n')
  expect(fetched).toContain('rolldown')
  expect(fetched).not.toMatch(/vitest|typescript|biome|playwright|client-sqs/)
  expect(existsSync(join(project.folder, 'node_modules/troupe/dist/console/index.html'))).toBe(true)
})

test('the command runs by its name and by its path in `dist`', async () => {
  const project = await Project.with()
  const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  for (const troupe of ['troupe', 'node node_modules/troupe/dist/cli/main.js'])
    expect((await project.run(`${troupe} --version`)).stdout).toContain(version)
})

test.each([
  ['an ES module', "node -e \"import('troupe').then(require('./serve.cjs'))\""],
  ['CommonJS', "node --no-experimental-require-module -e \"require('./serve.cjs')(require('troupe'))\""],
])('the package serves the console and the description of its API, as %s', async (_, line) => {
  const [port] = await freePorts(1)
  const project = await Project.with()
  project.environment.TROUPE_SECRET = 's'.repeat(32)
  project.write(
    'serve.cjs',
    `module.exports = async ({ open }) => {
      const troupe = await open({ http: '127.0.0.1:${port}' })
      const headers = { authorization: 'Bearer ' + String(require('node:child_process').execSync('troupe token')).trim() }
      const text = (path) => fetch('http://127.0.0.1:${port}' + path, { headers }).then((answer) => answer.text())
      console.log((await text('/')).includes('assets/index-'), 'paths' in JSON.parse(await text('/openapi.json')))
      await troupe.close()
    }`,
  )
  expect(await project.run(line)).toMatchObject({ stdout: 'true true\n', stderr: '' })
})

test('`require` and `import` give the same copy of the package', async () => {
  const project = await Project.with()
  const line = `node -e "import('troupe').then(({ open }) => console.log(open === require('troupe').open))"`
  expect((await project.run(line)).stdout).toBe('true\n')
})
