import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { afterEach, expect, test } from 'vitest'
import { endAll, OsProcess, root } from './os-process.ts'

/** Bundle with vite, which is installed because vitest depends on it. */
const { build } = createRequire(createRequire(import.meta.url).resolve('vitest/package.json'))('vite') as {
  readonly build: (config: object) => Promise<unknown>
}

const directories: string[] = []
afterEach(async () => {
  await endAll()
  for (const directory of directories.splice(0)) rmSync(directory, { recursive: true, force: true })
})

function newDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-packages-'))
  directories.push(directory)
  return directory
}

/** Makes an application with Troupe and these clients of other engines. Returns the file of its program. */
function application(text: string, ...clients: readonly string[]): string {
  const directory = newDirectory()
  const packages = join(directory, 'node_modules')
  for (const name of ['bundle', 'dist', 'package.json'])
    cpSync(join(root, name), join(packages, 'troupe', name), { recursive: true })
  for (const name of clients) {
    mkdirSync(dirname(join(packages, name)), { recursive: true })
    symlinkSync(join(root, 'node_modules', name), join(packages, name))
  }
  const program = join(directory, 'program.mjs')
  writeFileSync(program, text)
  return program
}

async function outputOf(program: string): Promise<string> {
  const { code, stdout, stderr } = await new OsProcess(process.execPath, [program]).ended
  expect([code, stderr]).toEqual([0, ''])
  return stdout
}

/** Bundles a program, and runs it where no package is installed. */
async function outputOfBundle(program: string): Promise<string> {
  const outDir = newDirectory()
  await build({
    configFile: false,
    logLevel: 'error',
    root: dirname(program),
    ssr: { noExternal: true },
    build: { ssr: true, outDir, rollupOptions: { input: program, output: { entryFileNames: 'program.mjs' } } },
  })
  return outputOf(join(outDir, 'program.mjs'))
}

test('if the client package of a driver is not installed, the error names the package and the version to install', async () => {
  const text = `
import { open } from 'troupe'
import { nats } from 'troupe/nats'
import { postgres } from 'troupe/postgres'
import { rabbitmq } from 'troupe/rabbitmq'
import { redis } from 'troupe/redis'
import { sqs } from 'troupe/sqs'
const local = '127.0.0.1:1'
const credentials = { accessKeyId: 'test', secretAccessKey: 'test' }
const drivers = [
  nats('nats://' + local),
  postgres('postgres://' + local),
  rabbitmq('amqp://' + local),
  redis('redis://' + local),
  sqs({ region: 'us-east-1', endpoint: 'http://' + local, credentials }),
]
for (const driver of drivers) await open({ driver }).catch(({ code, message }) => console.log(code, message))
`
  const wanted = [
    ['NATS', '@nats-io/transport-node@3.3.1'],
    ['PostgreSQL', 'pg@8'],
    ['RabbitMQ', 'rabbitmq-client@5'],
    ['Redis', 'ioredis@6'],
    ['SQS', '@aws-sdk/client-sqs@3'],
  ].map(([engine, client]) => `UNSUPPORTED the driver for ${engine} needs a package: run \`npm install ${client}\`\n`)
  expect(await outputOf(application(text))).toBe(wanted.join(''))
})

test.each([
  ['troupe', `import { defineMap } from 'troupe'\nconsole.log(defineMap('users').name)`, 'users\n', []],
  [
    'troupe/etcd',
    `import { open } from 'troupe'\nimport { etcd } from 'troupe/etcd'
await open({ driver: etcd('http://127.0.0.1:1') }).catch(({ code }) => console.log(code))`,
    'UNREACHABLE\n',
    [],
  ],
  [
    'troupe/redis',
    `import { open } from 'troupe'\nimport { redis } from 'troupe/redis'
await open({ driver: redis('redis://127.0.0.1:1') }).catch(({ code }) => console.log(code))`,
    'UNREACHABLE\n',
    ['ioredis'],
  ],
])(
  'a program that imports %s can be bundled without the clients of other engines',
  async (_, text, output, clients) => {
    expect(await outputOfBundle(application(text, ...clients))).toBe(output)
  },
)
