/** A real S3 server on this machine: rclone, which `.ci/run` installs. */

import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { freePorts, OsProcess, root, until } from './process/os-process.ts'

const RCLONE = join(root, 'node_modules/.cache/s3/bin/rclone')
const [BUCKET, USER, PASSWORD] = ['backups', 'test-user', 'test-password']

export const HAS_S3: boolean = existsSync(RCLONE)

export interface S3Server {
  /** The login for clients. It keeps them from looking for another one. */
  readonly environment: Readonly<Record<string, string>>
  /** Sees each request first. If it returns true, the server does not get the request. */
  intercept: ((request: IncomingMessage, response: ServerResponse) => boolean) | undefined
  /** The option `backup` for a prefix. Add further parameters with `&`. */
  address(prefix: string): string
  /** The folder in which the server keeps the objects of a prefix. */
  folder(prefix: string): string
  /** The objects of a prefix, without the records of ownership. */
  names(prefix: string): readonly string[]
  close(): Promise<void>
}

export async function startS3(): Promise<S3Server> {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-s3-'))
  mkdirSync(join(directory, BUCKET))
  const [front, port] = await freePorts(2)
  // Without any cache, rclone keeps a processor busy. With an ETag, it hashes the whole object for each range and list.
  const cheap = ['--dir-cache-time', '5ms', '--etag-hash', '']
  const flags = ['--addr', `127.0.0.1:${port}`, '--auth-key', `${USER},${PASSWORD}`, ...cheap]
  const rclone = new OsProcess(RCLONE, ['serve', 's3', directory, '--config', '', ...flags])
  await until(() => rclone.stderr.includes('Starting s3 server'))
  const proxy = createServer((incoming, response) => {
    if (server.intercept?.(incoming, response) === true) return
    const { method, url: path, headers } = incoming
    const outgoing = request({ host: '127.0.0.1', port, method, path, headers }, (answer) => {
      if (response.destroyed) answer.destroy()
      else pipeline(answer, response.writeHead(answer.statusCode ?? 502, answer.headers), () => {})
    })
    pipeline(
      incoming,
      outgoing.on('error', () => response.destroy()),
      () => {},
    )
  })
  await new Promise<void>((resolve) => proxy.listen(front, '127.0.0.1', resolve))
  const server: S3Server = {
    environment: {
      AWS_ACCESS_KEY_ID: USER,
      AWS_SECRET_ACCESS_KEY: PASSWORD,
      AWS_SESSION_TOKEN: '',
      AWS_PROFILE: '',
      AWS_CONFIG_FILE: join(directory, 'none'),
      AWS_SHARED_CREDENTIALS_FILE: join(directory, 'none'),
      AWS_EC2_METADATA_DISABLED: 'true',
    },
    intercept: undefined,
    address: (prefix) => `s3://${BUCKET}/${prefix}?endpoint=http://127.0.0.1:${front}`,
    folder: (prefix) => join(directory, BUCKET, prefix),
    names: (prefix) =>
      existsSync(server.folder(prefix))
        ? readdirSync(server.folder(prefix))
            .filter((name) => !/\.(owner|ended|mark)|^renewals$|\.changes$/.test(name))
            .sort()
        : [],
    close: async () => {
      proxy.close().closeAllConnections()
      await rclone.end()
      rmSync(directory, { recursive: true, force: true })
    },
  }
  return server
}
