/** Keeps backups in a bucket of S3, where an object appears whole or not at all. */

import { createHash } from 'node:crypto'
import type { CompletedPart, S3, S3ServiceException } from '@aws-sdk/client-s3'
import type { BackupSettings } from '../../api/runtime/backup-option.ts'
import { type ErrorCode, TroupeError } from '../../base/error.ts'
import type { StoredFile } from '../../native/client/keeper/ports.ts'
import { checkVersion } from '../system/library-versions.ts'
import { type Ask, PART_BYTES, type Store } from './store.ts'

const MOST_PARTS = 10_000

/** The code and the remedy for the name or the HTTP status of an error. The first match counts. */
const REFUSALS: readonly (readonly [RegExp, ErrorCode, string])[] = [
  [/Quota|StorageFull|507/, 'FULL', 'make room for one backup more than the cluster keeps'],
  [/RequestTimeTooSkewed/, 'UNAUTHENTICATED', 'correct the clock of this node'],
  [/Redirect|AuthorizationHeaderMalformed|301/, 'ADDRESS_INVALID', 'set `region` to that of the bucket'],
  [
    /Credentials|AccessKey|Signature|Token|401/,
    'UNAUTHENTICATED',
    'check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or the role of this machine',
  ],
  [
    /AccessDenied|403/,
    'FORBIDDEN',
    'allow this login to list, get, put and delete objects, and check the clock of this node',
  ],
  [/404/, 'NOT_FOUND', 'correct the address, or create the bucket'],
  [/SlowDown|429/, 'OVERLOADED', 'check the load of the server'],
  [/ 5\d\d/, 'UNREACHABLE', 'check the server, and that it has room'],
]

export async function openBucket({ target, endpoint, region }: BackupSettings, ask: Ask): Promise<Store> {
  checkVersion('@aws-sdk/client-s3')
  const sdk = await import('@aws-sdk/client-s3').catch((cause: unknown) => {
    const message = `${target} needs the package @aws-sdk/client-s3: install it beside troupe, with \`npm install @aws-sdk/client-s3\``
    throw new TroupeError('UNSUPPORTED', message, { cause })
  })
  const { AWS_REGION, AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL } = process.env
  const client = new sdk.S3({
    region: region ?? (AWS_REGION || 'us-east-1'),
    followRegionRedirects: true,
    ...(endpoint !== undefined && { endpoint }),
    forcePathStyle: Boolean(endpoint ?? AWS_ENDPOINT_URL_S3 ?? AWS_ENDPOINT_URL),
    // Many servers lack the newer checksums. All of them know MD5.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
  })
  return new BucketStore(client, target, ask)
}

class BucketStore implements Store {
  readonly #client: S3
  readonly #target: string
  readonly #timed: Ask
  readonly #folder: { readonly Bucket: string; readonly Prefix: string }

  constructor(client: S3, target: string, ask: Ask) {
    const [bucket = '', ...path] = `${target}/`.slice('s3://'.length).split(/\/+/)
    this.#client = client
    this.#target = target
    this.#timed = ask
    this.#folder = { Bucket: bucket, Prefix: path.join('/') }
  }

  async list(): Promise<readonly StoredFile[]> {
    const files: StoredFile[] = []
    let next: string | undefined
    do {
      const request = { ...this.#folder, Delimiter: '/', ContinuationToken: next }
      const page = await this.#ask('list', (call) => this.#client.listObjectsV2(request, call))
      // The client takes any web page for an empty list, with which a new cluster would start without its data.
      if (page.Name === undefined && page.IsTruncated === undefined)
        throw new TroupeError(
          'ADDRESS_INVALID',
          `the server of ${this.#target} does not speak S3: correct \`endpoint\``,
        )
      for (const { Key, Size = 0 } of page.Contents ?? []) files.push({ name: this.#nameOf(Key), bytes: Size })
      next = page.IsTruncated === true ? page.NextContinuationToken : undefined
    } while (next !== undefined)
    return files
  }

  read(name: string, offset: number, length: number): Promise<Uint8Array> {
    const request = { ...this.#object(name), Range: `bytes=${offset}-${offset + length - 1}` }
    return this.#ask(`read ${name} in`, async (call) => {
      const { Body } = await this.#client.getObject(request, call)
      return (await Body?.transformToByteArray()) ?? new Uint8Array()
    })
  }

  async write(name: string, parts: AsyncIterable<Uint8Array>): Promise<void> {
    const [client, object] = [this.#client, this.#object(name)]
    const done: CompletedPart[] = []
    let id: string | undefined
    try {
      for await (const part of parts) {
        const content = { ...object, Body: part, ContentMD5: createHash('md5').update(part).digest('base64') }
        if (id === undefined && part.length < PART_BYTES) {
          await this.#ask('write to', (call) => client.putObject(content, call))
          return
        }
        if (done.length === MOST_PARTS)
          throw new TroupeError(
            'TOO_LARGE',
            `a backup in S3 has at most ${MOST_PARTS * PART_BYTES} bytes: use a folder`,
          )
        id ??= (await this.#ask('write to', (call) => client.createMultipartUpload(object, call))).UploadId
        const request = { ...content, UploadId: id, PartNumber: done.length + 1 }
        const { ETag } = await this.#ask('write to', (call) => client.uploadPart(request, call))
        done.push({ ETag, PartNumber: request.PartNumber })
      }
      const whole = { ...object, UploadId: id, MultipartUpload: { Parts: done } }
      await this.#ask('write to', (call) => client.completeMultipartUpload(whole, call))
    } catch (error) {
      // The next backup removes the parts if this fails too.
      if (id !== undefined) await this.#abandon(name, id).catch(() => {})
      throw error
    }
  }

  async remove(name: string): Promise<void> {
    await this.#ask(`delete ${name} in`, (call) => this.#client.deleteObject(this.#object(name), call))
  }

  async sweep(isAbandoned: (name: string) => boolean): Promise<void> {
    const { Uploads = [] } = await this.#ask('list', (call) => this.#client.listMultipartUploads(this.#folder, call))
    for (const { Key, UploadId } of Uploads)
      if (isAbandoned(this.#nameOf(Key))) await this.#abandon(this.#nameOf(Key), UploadId)
  }

  async #abandon(name: string, id: string | undefined): Promise<void> {
    const upload = { ...this.#object(name), UploadId: id }
    await this.#ask(`delete ${name} in`, (call) => this.#client.abortMultipartUpload(upload, call))
  }

  #object(name: string): { readonly Bucket: string; readonly Key: string } {
    return { Bucket: this.#folder.Bucket, Key: this.#folder.Prefix + name }
  }

  #nameOf(key = ''): string {
    return key.slice(this.#folder.Prefix.length)
  }

  #ask<Answer>(action: string, request: (call: { abortSignal: AbortSignal }) => Promise<Answer>): Promise<Answer> {
    return this.#timed(action, (abortSignal) =>
      request({ abortSignal }).catch((error: Partial<S3ServiceException> & NodeJS.ErrnoException) => {
        // Leave out the server's message, which may quote the login.
        const reason = `${error.code ?? error.name} ${error.$metadata?.httpStatusCode ?? ''}`.trim()
        const [, code = 'UNREACHABLE', remedy = 'check `endpoint`, the network and the server'] =
          REFUSALS.find(([pattern]) => pattern.test(reason)) ?? []
        throw new TroupeError(code, `cannot ${action} ${this.#target} (${reason}): ${remedy}`)
      }),
    )
  }
}
