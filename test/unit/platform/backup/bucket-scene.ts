/** An archive in virtual time, and a small S3 on loopback whose answers a test can replace. */

import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { onTestFinished, vi } from 'vitest'
import { parseBackup } from '../../../../src/api/runtime/backup-option.ts'
import type { Millis, Timer } from '../../../../src/base/time.ts'
import type { Archive } from '../../../../src/native/keeper/ports.ts'
import { openArchive } from '../../../../src/platform/backup/archive.ts'
import { VirtualTime } from '../../native/client/world.ts'

export type Kind = 'list' | 'uploads' | 'get' | 'put' | 'create' | 'part' | 'complete' | 'abort' | 'delete'

export interface Exchange {
  readonly kind: Kind
  readonly request: IncomingMessage
  readonly response: ServerResponse
  /** Executes the request, and returns its answer without sending it. */
  readonly execute: (body?: Buffer) => Promise<Answer>
}

type Answer = readonly [status: number, body: string | Uint8Array]

/** Pauses pass at once. The limit of silence is longer than any pause, and passes only if the test advances the time. */
class ImpatientTime extends VirtualTime {
  override at(at: Millis, task: () => void): Timer {
    if (at - this.now() <= 10_000) setImmediate(() => void this.advance(Math.max(0, at - this.now())))
    return super.at(at, task)
  }
}

export function errorOf(code: string): string {
  return `<Error><Code>${code}</Code></Error>`
}

export class BucketScene {
  readonly time: VirtualTime = new ImpatientTime()
  readonly stop: AbortController = new AbortController()
  readonly objects: Map<string, Buffer> = new Map()
  readonly uploads: Map<string, { readonly key: string; readonly parts: Buffer[] }> = new Map()
  readonly seen: Exchange[] = []
  memoryBytes: number = 256 * 2 ** 20
  /** Returns a function to answer a request in the place of the server. */
  fault: (kind: Kind, earlier: number) => ((exchange: Exchange) => unknown) | false = () => false

  async open(parameters = '', host = '127.0.0.1'): Promise<Archive> {
    for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) vi.stubEnv(name, undefined)
    for (const name of ['ACCESS_KEY_ID', 'SECRET_ACCESS_KEY', 'CONFIG_FILE', 'SHARED_CREDENTIALS_FILE'])
      vi.stubEnv(`AWS_${name}`, 'of-the-application')
    vi.stubEnv('AWS_EC2_METADATA_DISABLED', 'true')
    const server = createServer((request, response) => void this.#serve(request, response).catch(() => {}))
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    onTestFinished(() => {
      server.close().closeAllConnections()
      vi.unstubAllEnvs()
    })
    const address = `s3://bucket/shop?endpoint=http://${host}:${(server.address() as AddressInfo).port}&${parameters}`
    const ports = { clock: this.time, scheduler: this.time, random: { next: () => 1 } }
    return openArchive({ ...parseBackup(address, 'backup'), memoryBytes: this.memoryBytes }, this.stop.signal, ports)
  }

  count(kind: Kind): number {
    return this.seen.filter((exchange) => exchange.kind === kind).length
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const url = new URL(request.url ?? '', 'http://host')
    const kind = kindOf(request.method, url.searchParams)
    const execute = async (body?: Buffer): Promise<Answer> =>
      this.#execute(kind, url, request, body ?? Buffer.concat(await request.toArray()))
    const exchange = { kind, request, response, execute }
    const fault = this.fault(kind, this.count(kind))
    this.seen.push(exchange)
    if (fault !== false) {
      await fault(exchange)
      return
    }
    const [status, body] = await execute()
    response.writeHead(status, { etag: '"tag"' }).end(body)
  }

  #execute(kind: Kind, { pathname, searchParams: query }: URL, { headers }: IncomingMessage, body: Buffer): Answer {
    const [key, id] = [pathname.replace(/^(\/bucket)?\//, ''), query.get('uploadId') ?? `${this.seen.length}`]
    const { objects, uploads } = this
    const upload = uploads.get(id)
    if (kind === 'list') {
      const all = [...objects].map(([at, { length }]) => `<Contents><Key>${at}</Key><Size>${length}</Size></Contents>`)
      return [200, `<ListBucketResult><Name>bucket</Name>${all.join('')}</ListBucketResult>`]
    }
    if (kind === 'uploads') {
      const all = [...uploads].map(([at, one]) => `<Upload><Key>${one.key}</Key><UploadId>${at}</UploadId></Upload>`)
      return [200, `<ListMultipartUploadsResult>${all.join('')}</ListMultipartUploadsResult>`]
    }
    if (kind === 'get') {
      const [from = 0, to = 0] = headers.range?.match(/\d+/g)?.map(Number) ?? []
      return [206, objects.get(key)?.subarray(from, to + 1) ?? '']
    }
    if (kind === 'delete') return objects.delete(key) ? [204, ''] : [404, errorOf('NoSuchKey')]
    if (kind === 'create') {
      uploads.set(id, { key, parts: [] })
      return [200, `<InitiateMultipartUploadResult><UploadId>${id}</UploadId></InitiateMultipartUploadResult>`]
    }
    if (kind === 'put') objects.set(key, body)
    else if (upload === undefined) return [404, errorOf('NoSuchUpload')]
    else if (kind === 'part') upload.parts[Number(query.get('partNumber')) - 1] = body
    else uploads.delete(id)
    if (kind !== 'complete') return [200, '']
    objects.set(key, Buffer.concat(upload?.parts ?? []))
    return [200, '<CompleteMultipartUploadResult><ETag>"tag"</ETag></CompleteMultipartUploadResult>']
  }
}

function kindOf(method: string | undefined, query: URLSearchParams): Kind {
  const isOfUpload = query.has('uploadId')
  if (method === 'PUT') return isOfUpload ? 'part' : 'put'
  if (method === 'POST') return isOfUpload ? 'complete' : 'create'
  if (method === 'DELETE') return isOfUpload ? 'abort' : 'delete'
  if (query.has('uploads')) return 'uploads'
  return query.has('list-type') ? 'list' : 'get'
}
