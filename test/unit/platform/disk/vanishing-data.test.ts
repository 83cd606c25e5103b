import { mkdirSync, mkdtempSync, readdirSync, realpathSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { type Environment, parseOptions } from '../../../../src/api/runtime/options.ts'
import { refuseVanishingData } from '../../../../src/platform/disk/vanishing-data.ts'
import { open, openNow } from '../../../../src/platform/open.ts'

const mount = (place: string, type = 'ext4', source = '/'): string =>
  `36 35 98:0 ${source} ${place} rw,noatime master:1 - ${type} /dev/vda rw\n`
const ROOT = mount('/', 'overlay')
const FLY = { FLY_MACHINE_ID: '90706e10f12094' }
const KUBERNETES = { KUBERNETES_SERVICE_HOST: '10.96.0.1' }
const LAMBDA = { AWS_LAMBDA_FUNCTION_NAME: 'shop' }
const CLUSTER = { roles: 'automatic', join: ['shop:7400'] }

const PRODUCTION = { NODE_ENV: 'production' }

function refusalOf(environment: Environment, mounts = ROOT, options: object = {}): string | undefined {
  const settings = parseOptions({ dataDir: '/shop/data', ...options }, {})
  try {
    refuseVanishingData(settings, environment, () => mounts)
    return undefined
  } catch (error) {
    return (error as Error).message
  }
}

function temporaryFolder(parent: string): string {
  const folder = realpathSync(mkdtempSync(join(parent, 'troupe-vanishing-')))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  return folder
}

describe.runIf(process.platform === 'linux')('the refusal of data that will vanish', () => {
  test.each([
    ['Vercel', { VERCEL_REGION: 'iad1', ...LAMBDA }, 'PostgreSQL'],
    ['AWS Lambda', LAMBDA, 'PostgreSQL'],
    ['Heroku', { DYNO: 'web.1' }, 'PostgreSQL'],
    ['Cloud Run', { K_SERVICE: 'shop' }, 'PostgreSQL'],
    ['Cloud Run', { CLOUD_RUN_JOB: 'shop' }, 'PostgreSQL'],
    ['Cloud Run', { CLOUD_RUN_WORKER_POOL: 'shop' }, 'PostgreSQL'],
    ['Render', { RENDER: 'true' }, 'volume'],
    ['Amazon ECS', { ECS_CONTAINER_METADATA_URI_V4: 'set' }, 'volume'],
    ['Kubernetes', { NODE_ENV: 'development', IS_LOCAL: 'false', ...KUBERNETES }, 'volume'],
    ['Railway', { RAILWAY_REPLICA_ID: 'a' }, 'volume'],
    ['Render', { RENDER_INSTANCE_ID: 'a', ...KUBERNETES }, 'volume'],
    ['Fly.io', FLY, 'volume'],
    ['Amazon ECS', { AWS_EXECUTION_ENV: 'AWS_ECS_FARGATE' }, 'restore=automatic'],
    ['Kubernetes', { K_SERVICE: 'knative', ...KUBERNETES }, 'volume'],
  ])('it names %s, the directory and a remedy', (name, environment, remedy) => {
    expect(refusalOf(environment)).toMatch(new RegExp(`^${name} deletes the data directory /shop/data .*${remedy}`))
  })

  test.each([
    ['an unknown machine', {}],
    ['`next build`', { NEXT_PHASE: 'phase-production-build', ...PRODUCTION }],
    ['a test in a pod', { NODE_ENV: 'test', ...KUBERNETES }],
    ['`vercel dev`', { VERCEL_REGION: 'dev1', ...LAMBDA }],
    ['the variables of `vercel env pull`', { VERCEL: '1', VERCEL_ENV: 'production' }],
    ['`sam local`', { AWS_SAM_LOCAL: 'true', ...LAMBDA }],
    ["Firebase's emulator", { FUNCTIONS_EMULATOR: 'true', K_SERVICE: 'shop' }],
  ])('%s causes none', (_, environment) => {
    expect(refusalOf(environment)).toBeUndefined()
  })

  test('a volume at or above the directory prevents it, and a volume beside it does not', () => {
    for (const place of ['/shop', '/shop/data']) expect(refusalOf(FLY, ROOT + mount(place))).toBeUndefined()
    expect(refusalOf(FLY, ROOT + mount('/my\\040data'), { dataDir: '/my data/a' })).toBeUndefined()
    for (const place of ['/shop/dat', '/shop/data/old']) expect(refusalOf(FLY, ROOT + mount(place))).toBeDefined()
  })

  test('a link to a volume prevents it', () => {
    const folder = temporaryFolder(tmpdir())
    mkdirSync(join(folder, 'volume'))
    symlinkSync(join(folder, 'volume'), join(folder, 'link'))
    const mounts = ROOT + mount(join(folder, 'volume'))
    expect(refusalOf(FLY, mounts, { dataDir: join(folder, 'link/data') })).toBeUndefined()
  })

  test("memory, an `emptyDir` and Lambda's /tmp are no volumes", () => {
    const emptyDir = mount('/shop', 'ext4', '/var/lib/kubelet/pods/1/volumes/kubernetes.io~empty-dir/data')
    expect(refusalOf(KUBERNETES, ROOT + emptyDir)).toBeDefined()
    expect(refusalOf(FLY, ROOT + mount('/shop') + mount('/shop', 'tmpfs'))).toBeDefined()
    expect(refusalOf(LAMBDA, ROOT + mount('/tmp'), { dataDir: '/tmp/shop-data' })).toBeDefined()
  })

  test('the volume that a container gets for `VOLUME` is none, but a named one is', () => {
    const id = 'c'.repeat(64)
    const ofContainerd = `/var/lib/containerd/io.containerd.grpc.v1.cri/containers/${id}/volumes/${id}`
    expect(refusalOf(KUBERNETES, ROOT + mount('/shop', 'ext4', ofContainerd))).toBeDefined()
    const inDocker = (name: string) =>
      refusalOf(PRODUCTION, ROOT + mount('/shop', 'ext4', `/docker/volumes/${name}/_data`))
    expect([inDocker(id), inDocker('n1')]).toEqual([expect.any(String), undefined])
  })

  test("Heroku's /app is no volume, but the storage of Dokku is, which sets the same variable", () => {
    const on = (place: string) => refusalOf({ DYNO: 'web.1' }, ROOT + mount(place), { dataDir: '/app/storage/data' })
    expect([on('/app'), on('/app/storage')]).toEqual([expect.any(String), undefined])
  })

  test('on Fargate, only a remote file system lasts', () => {
    const on = (type: string) => refusalOf({ AWS_EXECUTION_ENV: 'AWS_ECS_FARGATE' }, ROOT + mount('/shop', type))
    expect([on('ext4'), on('nfs4')]).toEqual([expect.any(String), undefined])
  })

  test('without a platform, the disk of a machine lasts, and the layer of a container does not', () => {
    expect([refusalOf(PRODUCTION, mount('/')), refusalOf(PRODUCTION)]).toEqual([undefined, expect.any(String)])
    expect(refusalOf(FLY, '')).toBeUndefined()
  })

  test.each([undefined, '/shop/data'])('with the directory %s, only an explicit word prevents it', (dataDir) => {
    const refusal = (options: object) => refusalOf(FLY, ROOT + mount('/shared', 'nfs4'), { dataDir, ...options })
    const backups = (...targets: string[]): object[] => targets.map((backup) => ({ backup }))
    const lasting = backups('s3://shop?restore=automatic', '/shared/shop?restore=automatic')
    for (const options of [{ durability: 'memory' }, CLUSTER, ...lasting]) expect(refusal(options)).toBeUndefined()
    const others = backups('s3://shop', 's3://shop?restore=copy', '/shop/backups?restore=automatic')
    for (const options of [{}, { roles: 'automatic' }, { join: ['127.0.0.1:7400'] }, ...others])
      expect(refusal(options)).toContain("`durability: 'memory'`")
  })

  test('`open` and `openNow` refuse before they create the directory', async () => {
    // This folder is in memory on each Linux, while others may be on volumes.
    const folder = temporaryFolder('/dev/shm')
    vi.stubEnv('NODE_ENV', 'production')
    onTestFinished(() => void vi.unstubAllEnvs())
    await expect(open({ dataDir: join(folder, 'data') })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    expect(() => openNow()).toThrow('only in memory')
    expect(readdirSync(folder)).toEqual([])
  })
})
