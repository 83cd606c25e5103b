/** The packed file in applications that have real, older libraries. */

import { readdirSync, readFileSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { freePorts, root } from '../process/os-process.ts'
import { PRINTED, PROGRAM, Project, usePackedFile } from './project.ts'

usePackedFile()

const nest = (major: number) =>
  ['common', 'core', 'platform-express', 'terminus'].map((part) => `@nestjs/${part}@${major}`)

/** The packages of an application, and the tests of `test/unit/integration` that run again on them. */
const APPLICATIONS: [name: string, packages: string[], tests?: string, without?: string][] = [
  ['NestJS 10', [...nest(10), '@nestjs/throttler@5'], 'nestjs', 'version 6'],
  ['NestJS 11', [...nest(11), '@nestjs/throttler@6'], 'nestjs'],
  [
    'Fastify 4',
    ['fastify@4', '@fastify/cookie@9', '@fastify/session@10', '@fastify/rate-limit@9', 'express@5'],
    'fastify http',
    // The plugins got these features after Fastify 4.
    'exponentialBackoff|refunds|shortens the window|slow request does not undo',
  ],
  ['Fastify 5', ['fastify@5']],
  ['Express 4', ['express@4', 'rate-limiter-flexible@2'], 'rate-limiter-flexible'],
  ['Express 5', ['express@5']],
]

/** Runs tests of the integrations on the project's libraries and its installed Troupe. */
async function runTests(project: Project, files: string, without = '^$'): Promise<void> {
  const folder = join(root, 'test/unit/integration')
  for (const file of readdirSync(folder).filter((name) => name.endsWith('.ts'))) {
    const text = readFileSync(join(folder, file), 'utf8').replace(
      /(?:\.\.\/)+src\/(?:entry\/)?(.*)\.ts/g,
      (_, path: string) =>
        path === 'base/assert' ? join(root, `dist/${path}.js`) : /^index$|\//.test(path) ? 'troupe' : `troupe/${path}`,
    )
    project.write(`test/${file}`, text)
  }
  const settings = { tags: [{ name: 'long' }], isolate: false, maxWorkers: 1, testTimeout: 0, hookTimeout: 0 }
  project.write(
    'vitest.config.mjs',
    `export default ${JSON.stringify({ test: { ...settings, expect: { poll: { timeout: 180_000 } } } })}`,
  )
  symlinkSync(join(root, 'node_modules/vitest'), join(project.folder, 'node_modules/vitest'))
  const { stdout, stderr } = await project.run(
    `node node_modules/vitest/vitest.mjs run ${files} -t '^(?!.*(${without}))'`,
  )
  expect(stdout).toMatch(/Tests +\d+ passed/)
  expect(stderr).not.toContain('Troupe supports')
}

test.for(APPLICATIONS)(
  'the package installs and works in a project of %s, beside ioredis 4 and 5',
  async ([, packages, tests, without]) => {
    const project = await Project.beside(...packages, 'ioredis@4')
    expect(await project.runProgram('node app.mjs')).toMatchObject(PRINTED)
    await project.install('--strict-peer-deps', 'ioredis@5')
    expect(await project.runProgram('node app.mjs')).toMatchObject(PRINTED)
    if (tests !== undefined) await runTests(project, tests, without)
  },
)

test('the storage takes the `ttl` of @nestjs/throttler 4 as seconds', async () => {
  const project = (await Project.beside('@nestjs/throttler@4')).write(
    'app.cjs',
    `const { memoryDriver, openNow } = require('troupe')
    const storage = require('troupe/nestjs-throttler').throttlerStorage(openNow({ driver: memoryDriver() }))
    storage.increment('ann', 60).then(({ timeToExpire }) => process.exit(console.log(timeToExpire)))`,
  )
  expect(await project.run('node app.cjs')).toMatchObject({ stdout: '60\n', stderr: '' })
})

test('old clients are refused by name and an old OpenTelemetry stops nobody, also in CommonJS and in bundles', async () => {
  const [port] = await freePorts(1)
  const project = await (await Project.with('esbuild', 'webpack')).install(
    'ioredis@4.28.5',
    'pg@8.8.0',
    '@opentelemetry/api@1.0.4',
  )
  const body = `(async () => {
    ${PROGRAM.replace(/^import (\{.*\}) from 'troupe'$/m, 'const $1 = all')}
    otel.trace.setGlobalTracerProvider({})
    await (await open({ driver: all.memoryDriver() })).close()
    for (const driver of [redis.redis('redis://127.0.0.1:${port}'), pg.postgres('postgres://ann@127.0.0.1:${port}/shop')])
      await open({ driver }).then((opened) => opened.map(all.defineMap('a')).get('b')).catch((error) => console.log(error.code, error.message))
  })()`
  const modules = Object.entries({
    all: 'troupe',
    redis: 'troupe/redis',
    pg: 'troupe/postgres',
    otel: '@opentelemetry/api',
  })
  project.write('app.mjs', modules.map(([name, path]) => `import * as ${name} from '${path}';`).join('') + body)
  project.write('app.cjs', modules.map(([name, path]) => `const ${name} = require('${path}');`).join('') + body)
  project.write('webpack.config.cjs').write(
    'build.cjs',
    `require('webpack')({ ...require('./webpack.config.cjs'), externals: ['pg-native'], optimization: { minimize: false } }, (error, stats) => {
      if (error || stats.hasErrors()) throw error ?? new Error(stats.toString())
    })`,
  )
  await project.run(
    'node build.cjs && esbuild app.mjs --bundle --platform=node --external:pg-native --outfile=out/app.cjs',
  )
  const refusals = (redis: string, pg: string) =>
    new RegExp(
      `^${PRINTED.stdout}UNSUPPORTED .*ioredis >=5.4.0, found ${redis}: run.*\nUNSUPPORTED .*pg >=8.11.0 <9, found ${pg}: run`,
    )
  for (const file of ['app.mjs', 'app.cjs', 'out/app.cjs', 'dist/app.cjs']) {
    const { stdout, stderr } = await project.runProgram(`node ${file}`)
    expect(stdout).toMatch(refusals('4.28.5', '8.8.0'))
    expect(stderr.match(/(?<=found )[\d.]+/g)).toEqual(['4.28.5', '8.8.0', '1.0.4'])
  }
  await project.run('rm -r node_modules')
  for (const file of ['out/app.cjs', 'dist/app.cjs'])
    expect((await project.runProgram(`node ${file}`)).stdout).toMatch(refusals('an older version', 'an older version'))
})
