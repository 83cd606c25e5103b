import { randomBytes } from 'node:crypto'
import dns from 'node:dns'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { TroupeError } from '../../../../src/base/error.ts'
import type { Archive } from '../../../../src/native/keeper/ports.ts'
import { BucketScene, type Exchange, errorOf, type Kind } from './bucket-scene.ts'

/** Two parts on a small node. */
const LARGE = randomBytes(5 * 2 ** 20 + 1000)
const SMALL = LARGE.subarray(0, 1000)

async function* chunksOf(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  yield bytes
}

async function contentOf(archive: Archive, name: string, bytes: number): Promise<Buffer> {
  const chunks: Buffer[] = []
  for await (const chunk of archive.read({ name, bytes })) chunks.push(Buffer.from(chunk))
  return Buffer.concat(chunks)
}

function refusal(status: number, code: string): (exchange: Exchange) => void {
  return ({ response }) => void response.writeHead(status, { connection: 'close' }).end(errorOf(code))
}

async function loseAnswer({ execute, response }: Exchange): Promise<void> {
  await execute()
  response.destroy()
}

function faultsOf(scene: BucketScene): Record<string, (exchange: Exchange) => unknown> {
  return {
    'is throttled': refusal(503, 'SlowDown'),
    'gets the status 429': refusal(429, 'TooManyRequests'),
    'times out at the server': refusal(400, 'RequestTimeout'),
    'gets an error with the status 200': refusal(200, 'InternalError'),
    'gets a web page': ({ response }) => response.setHeader('connection', 'close').end('<html><p>Wait</p></html>'),
    'loses its connection': ({ response }) => response.destroy(),
    'loses its answer': loseAnswer,
    'gets half of its answer': async ({ execute, response }) => {
      const [, body] = await execute()
      response.writeHead(200, { 'content-length': body.length + 2 })
      response.write(body.slice(0, body.length / 2), () => response.destroy())
    },
    'gets an answer that stalls': async ({ execute, response }) => {
      await execute()
      response.writeHead(200).write(' ')
      while (!response.destroyed) await scene.time.advance(1000)
    },
  }
}

describe('an archive in S3', { tags: 'long' }, () => {
  test.each(Object.keys(faultsOf(new BucketScene())))('goes on if each kind of request %s once', async (name) => {
    const scene = new BucketScene()
    const archive = await scene.open()
    await archive.list()
    const warnings = vi.spyOn(console, 'warn')
    onTestFinished(() => warnings.mockRestore())
    scene.fault = (kind, earlier) => earlier === (kind === 'list' ? 1 : 0) && (faultsOf(scene)[name] ?? false)
    expect(await archive.write('a', chunksOf(LARGE))).toEqual({ name: 'a', bytes: LARGE.length })
    expect(scene.objects.get('shop/a')?.equals(LARGE)).toBe(true)
    expect([scene.count('part'), scene.count('abort'), scene.count('delete')]).toEqual([3, 0, 0])
    await archive.remove('a')
    expect(scene.count('delete')).toBe(name === 'gets a web page' ? 1 : 2)
    expect(warnings).not.toHaveBeenCalled()
  })

  test('repeats a throttled request with growing pauses, and gives up after five minutes', async () => {
    const scene = new BucketScene()
    const archive = await scene.open()
    const times: number[] = []
    scene.fault = () => times.push(scene.time.now()) > 0 && refusal(503, 'SlowDown')
    await expect(archive.write('a', chunksOf(SMALL))).rejects.toMatchObject({ code: 'OVERLOADED' })
    expect(times.slice(0, 5)).toEqual([0, 100, 300, 700, 1500])
    expect(Math.floor(scene.time.now() / 10_000)).toBe(30)
  })

  test.each([
    ['FORBIDDEN', 403, 'AccessDenied'],
    ['FULL', 507, 'XMinioStorageFull'],
    ['NOT_FOUND', 404, 'NoSuchBucket'],
    ['UNREACHABLE', 501, 'NotImplemented'],
  ])('reports %s at once for the status %d', async (code, status, name) => {
    const scene = new BucketScene()
    scene.fault = () => refusal(status, name)
    await expect((await scene.open()).list()).rejects.toMatchObject({ code })
    expect(scene.seen).toHaveLength(1)
  })

  test('gives up within seconds on an address that has never answered', async () => {
    const scene = new BucketScene()
    scene.fault = () => (exchange) => exchange.response.destroy()
    await expect((await scene.open()).list()).rejects.toMatchObject({ code: 'UNREACHABLE' })
    expect(scene.time.now()).toBeLessThan(5000)
  })

  test('does not take a web page for an empty list', async () => {
    const scene = new BucketScene()
    scene.fault = () => (exchange) => exchange.response.end('<html><body>Log in</body></html>')
    await expect((await scene.open()).list()).rejects.toMatchObject({ code: 'ADDRESS_INVALID' })
  })

  test('gives a silent server twice the time in each attempt, and then reports TIMEOUT', async () => {
    const scene = new BucketScene()
    const archive = await scene.open()
    await archive.list()
    scene.fault = () => (): Promise<void> => scene.time.advance(60_000 * 2 ** (scene.count('list') - 2))
    const message = expect.stringContaining('silent for 240 s')
    await expect(archive.list()).rejects.toMatchObject({ code: 'TIMEOUT', message })
  })

  test('lets no time limit end an upload, a completion or a download whose bytes flow', async () => {
    const scene = new BucketScene()
    scene.memoryBytes = 2 ** 30
    const archive = await scene.open()
    const slowly = async ({ request, response, execute }: Exchange): Promise<void> => {
      const chunks: Buffer[] = []
      for await (const chunk of request) {
        chunks.push(chunk)
        // The buffers of the system hold the second half of the part.
        if (chunks.length < 100) await scene.time.advance(800)
      }
      const [status, body] = await execute(Buffer.concat(chunks))
      response.writeHead(status, { etag: '"tag"' })
      const rest = typeof body === 'string' ? Buffer.from(' '.repeat(400) + body) : body
      for (let at = 0; at < 400; at++) {
        response.write(rest.subarray(at, at + 1))
        await scene.time.advance(1000)
      }
      response.end(rest.subarray(400))
    }
    scene.fault = (kind, earlier) => ['part', 'complete', 'get'].includes(kind) && earlier === 0 && slowly
    await archive.write('a', chunksOf(Buffer.alloc(17 * 2 ** 20)))
    const ranges = new Set(scene.seen.flatMap(({ request }) => request.headers.range ?? []))
    expect([scene.count('part'), scene.count('complete'), scene.count('get')]).toEqual([2, 1, ranges.size])
  })

  test('waits for a completion that still runs after its connection was lost', async () => {
    const scene = new BucketScene()
    const archive = await scene.open()
    scene.fault = (kind, earlier) =>
      kind === 'complete' &&
      (async (exchange) => {
        if (earlier === 0) return exchange.response.destroy()
        if (earlier === 3) await exchange.execute()
        return refusal(404, 'NoSuchUpload')(exchange)
      })
    expect(await archive.write('a', chunksOf(LARGE))).toEqual({ name: 'a', bytes: LARGE.length })
  })

  test('repeats only the range that breaks off when it reads a backup', async () => {
    const scene = new BucketScene()
    const archive = await scene.open()
    scene.objects.set('shop/a', LARGE)
    scene.fault = (_, earlier) => earlier === 1 && loseAnswer
    expect((await contentOf(archive, 'a', LARGE.length)).equals(LARGE)).toBe(true)
    const ranges = scene.seen.map(({ request }) => request.headers.range)
    expect(ranges.length - new Set(ranges).size).toBe(1)
  })

  test.each<[Kind, number, string]>([
    ['get', 500, 'UNREACHABLE'],
    ['get', 403, 'FORBIDDEN'],
    ['list', 500, 'UNREACHABLE'],
  ])('keeps a backup whose check fails because %s gets the status %d', async (failing, status, code) => {
    const scene = new BucketScene()
    scene.fault = (kind) => kind === failing && refusal(status, 'Failure')
    const message = expect.stringContaining('a stays in the target without a check')
    await expect((await scene.open()).write('a', chunksOf(SMALL))).rejects.toMatchObject({ code, message })
    expect([...scene.objects.keys()]).toEqual(['shop/a'])
  })

  test('deletes a backup whose check finds other bytes', async () => {
    const scene = new BucketScene()
    scene.fault = (kind) => kind === 'get' && ((exchange) => exchange.response.end(Buffer.alloc(SMALL.length)))
    await expect((await scene.open()).write('a', chunksOf(SMALL))).rejects.toMatchObject({ code: 'DATA_DAMAGED' })
    expect(scene.objects.size).toBe(0)
  })

  test('removes abandoned uploads through lost answers, but lets no backup wait long for that', async () => {
    const scene = new BucketScene()
    const archive = await scene.open()
    for (const id of ['x', 'y']) scene.uploads.set(id, { key: `shop/${id}`, parts: [] })
    scene.fault = (_, earlier) => earlier === 0 && loseAnswer
    await archive.sweep(() => true)
    expect(scene.uploads.size).toBe(0)
    scene.fault = () => refusal(500, 'InternalError')
    await archive.sweep(() => true)
    expect(scene.time.now()).toBeLessThan(5000)
  })

  test('repeats nothing after the node has stopped', async () => {
    const scene = new BucketScene()
    scene.fault = () => () => scene.stop.abort(new TroupeError('CLOSED', 'the node stops'))
    await expect((await scene.open()).list()).rejects.toMatchObject({ code: 'CLOSED' })
    expect(scene.seen).toHaveLength(1)
  })

  test('signs with the variables that `credentials` names, and its errors name them too', async () => {
    const scene = new BucketScene()
    vi.stubEnv('R2_ACCESS_KEY_ID', 'of-the-backups')
    const missing = { code: 'INVALID_ARGUMENT', message: expect.stringContaining('R2_SECRET_ACCESS_KEY') }
    await expect(scene.open('credentials=R2')).rejects.toMatchObject(missing)
    vi.stubEnv('R2_SECRET_ACCESS_KEY', 'hidden')
    scene.fault = () => refusal(403, 'SignatureDoesNotMatch')
    await expect((await scene.open('credentials=R2')).list()).rejects.toThrow(/check R2_ACCESS_KEY_ID and R2_\w+$/)
    expect(scene.seen[0]?.request.headers.authorization).toContain('Credential=of-the-backups/')
  })

  test.each([
    ['', /^s3\.test:\d+\/bucket\/\?/],
    ['addressing=virtual', /^bucket\.s3\.test:\d+\/\?/],
  ])("puts the name of the bucket where '%s' asks for it", async (parameters, expected) => {
    const { lookup } = dns
    const toLoopback = (_: string, ...rest: unknown[]): unknown => Reflect.apply(lookup, dns, ['127.0.0.1', ...rest])
    const names = vi.spyOn(dns, 'lookup').mockImplementation(toLoopback)
    onTestFinished(() => names.mockRestore())
    const scene = new BucketScene()
    await (await scene.open(parameters, 's3.test')).list()
    expect(scene.seen.map(({ request }) => `${request.headers.host}${request.url}`).join()).toMatch(expected)
  })
})
