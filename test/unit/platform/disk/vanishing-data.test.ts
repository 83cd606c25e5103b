import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { type Environment, parseOptions } from '../../../../src/api/runtime/options.ts'
import { vanishingData } from '../../../../src/platform/disk/vanishing-data.ts'
import { open } from '../../../../src/platform/open.ts'

const mount = (place: string, type = 'ext4', source = '/'): string =>
  `36 35 98:0 ${source} ${place} rw,noatime master:1 - ${type} /dev/vda rw\n`
const ROOT = mount('/', 'overlay')
const FLY = { FLY_MACHINE_ID: '90706e10f12094' }
const KUBERNETES = { KUBERNETES_SERVICE_HOST: '10.96.0.1' }
const LAMBDA = { AWS_LAMBDA_FUNCTION_NAME: 'shop' }
const CLUSTER = { roles: 'automatic', join: ['shop:7400'] }

const warningOf = (environment: Environment, mounts = ROOT, options: object = {}): string | undefined =>
  vanishingData(parseOptions({ dataDir: '/shop/data', ...options }, {}), environment, () => mounts)

function temporaryFolder(parent: string): string {
  const folder = realpathSync(mkdtempSync(join(parent, 'troupe-vanishing-')))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  return folder
}

describe.runIf(process.platform === 'linux')('the warning of a data directory that will vanish', () => {
  test.each([
    ['Vercel', { VERCEL_REGION: 'iad1', ...LAMBDA }, 'PostgreSQL'],
    ['AWS Lambda', LAMBDA, 'PostgreSQL'],
    ['Heroku', { DYNO: 'web.1' }, 'PostgreSQL'],
    ['Cloud Run', { K_SERVICE: 'shop' }, 'PostgreSQL'],
    ['Railway', { RAILWAY_REPLICA_ID: 'a' }, 'volume'],
    ['Render', { RENDER_INSTANCE_ID: 'a', ...KUBERNETES }, 'volume'],
    ['Fly.io', FLY, 'volume'],
    ['Amazon ECS', { AWS_EXECUTION_ENV: 'AWS_ECS_FARGATE' }, 'restore=automatic'],
    ['Kubernetes', { K_SERVICE: 'knative', ...KUBERNETES }, 'volume'],
  ])('it names %s, the directory and a remedy', (name, environment, remedy) => {
    expect(warningOf(environment)).toMatch(new RegExp(`^${name} deletes the data directory /shop/data .*${remedy}`))
  })

  test.each([
    ['an unknown machine', {}],
    ['`vercel dev`', { VERCEL_REGION: 'dev1', ...LAMBDA }],
    ['the variables of `vercel env pull`', { VERCEL: '1', VERCEL_ENV: 'production' }],
    ['`sam local`', { AWS_SAM_LOCAL: 'true', ...LAMBDA }],
    ["Firebase's emulator", { FUNCTIONS_EMULATOR: 'true', K_SERVICE: 'shop' }],
  ])('%s causes none', (_, environment) => {
    expect(warningOf(environment)).toBeUndefined()
  })

  test('a volume at or above the directory prevents it, and a volume beside it does not', () => {
    for (const place of ['/shop', '/shop/data']) expect(warningOf(FLY, ROOT + mount(place))).toBeUndefined()
    expect(warningOf(FLY, ROOT + mount('/my\\040data'), { dataDir: '/my data/a' })).toBeUndefined()
    for (const place of ['/shop/dat', '/shop/data/old']) expect(warningOf(FLY, ROOT + mount(place))).toBeDefined()
  })

  test('a link to a volume prevents it', () => {
    const folder = temporaryFolder(tmpdir())
    mkdirSync(join(folder, 'volume'))
    symlinkSync(join(folder, 'volume'), join(folder, 'link'))
    const mounts = ROOT + mount(join(folder, 'volume'))
    expect(warningOf(FLY, mounts, { dataDir: join(folder, 'link/data') })).toBeUndefined()
  })

  test("memory, an `emptyDir` and Lambda's /tmp are no volumes", () => {
    const emptyDir = mount('/shop', 'ext4', '/var/lib/kubelet/pods/1/volumes/kubernetes.io~empty-dir/data')
    expect(warningOf(KUBERNETES, ROOT + emptyDir)).toBeDefined()
    expect(warningOf(FLY, ROOT + mount('/shop') + mount('/shop', 'tmpfs'))).toBeDefined()
    expect(warningOf(LAMBDA, ROOT + mount('/tmp'), { dataDir: '/tmp/shop-data' })).toBeDefined()
  })

  test('there is none without a data directory, or if the mounts are unknown', () => {
    expect(warningOf(FLY, ROOT, { dataDir: undefined })).toBeUndefined()
    expect(warningOf(FLY, '')).toBeUndefined()
  })

  test('only a cluster that restores lasting backups by itself needs no volume', () => {
    const mounts = ROOT + mount('/shared', 'nfs4')
    for (const backup of ['s3://shop?restore=automatic', '/shared/shop?restore=automatic']) {
      expect(warningOf(FLY, mounts, { ...CLUSTER, backup })).toBeUndefined()
      expect(warningOf(FLY, mounts, { backup })).toBeDefined()
    }
    for (const backup of [undefined, 's3://shop', '/shop/backups?restore=automatic'])
      expect(warningOf(FLY, mounts, { ...CLUSTER, backup })).toBeDefined()
  })

  test('`open` logs it once in a process', { tags: 'long' }, async () => {
    // This folder is in memory on each Linux, while others may be on volumes.
    const dataDir = temporaryFolder('/dev/shm')
    // Other tests share this process, and may have caused the warning.
    Reflect.deleteProperty(globalThis, Symbol.for('troupe.vanishing-data'))
    vi.stubEnv('DYNO', 'web.1')
    onTestFinished(() => void vi.unstubAllEnvs())
    const codes: unknown[] = []
    const note = ({ code }: { code?: unknown }): void => void codes.push(code)
    const logger = { debug: note, info: note, warn: note, error: note }
    for (let round = 0; round < 2; round++)
      await (await open({ dataDir, logger, logLevel: 'warn', engine: 'inline', shards: 1 })).close()
    expect(codes.filter((code) => code === 'DATA_DIR_TEMPORARY')).toHaveLength(1)
  })
})
