import { X509Certificate } from 'node:crypto'
import { rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { Socket } from 'node:net'
import { join } from 'node:path'
import { TLSSocket } from 'node:tls'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { checkCertificate } from '../../../../src/platform/network/certificate.ts'
import { CredentialFiles, type CredentialSettings } from '../../../../src/platform/network/credentials.ts'
import type { LogReport } from '../../../../src/telemetry/log/event.ts'
import { CertificateFolder, newAuthority } from './certificate-files.ts'

const FIRST = 'the first secret, with 32 bytes and more'
const SECOND = 'the second secret, with 32 bytes and more'

let folder: CertificateFolder
let log: LogReport[]
let changes: number
const cleanups: (() => void)[] = []
beforeEach(() => {
  folder = new CertificateFolder()
  log = []
  changes = 0
})
afterEach(async () => {
  for (const cleanup of cleanups.splice(0)) cleanup()
  // A refused start may still read its other files, and Windows keeps them until then.
  await rm(folder.path, { recursive: true, maxRetries: 20 })
})

async function load(settings: Partial<CredentialSettings>): Promise<CredentialFiles> {
  const none = { secret: undefined, secretFile: undefined, tlsCertificate: undefined, tlsKey: undefined }
  const all = { ...none, tlsAuthority: undefined, ...settings }
  const credentials = await CredentialFiles.load(all, { add: (event) => void log.push(event) })
  cleanups.push(() => credentials.close())
  credentials.onChange(() => changes++)
  return credentials
}

const events = (): string[] => log.splice(0).map(({ level, code }) => `${level} ${code}`)

describe('certificates', () => {
  const untilOf = (credentials: CredentialFiles): number => credentials.certificates[0]?.until ?? 0

  test('new certificate files are used without a restart, and connections stay open', async () => {
    const credentials = await load(folder.write('n1', { days: [-1, 90] }))
    const before = untilOf(credentials)
    await credentials.review()
    expect(events()).toEqual([])
    folder.write('n1', { days: [-1, 180] })
    await credentials.review()
    expect(untilOf(credentials)).toBeGreaterThan(before)
    expect([events(), changes]).toEqual([['info CERTIFICATE_CHANGED'], 0])
  })

  test('a new certificate is never combined with the old key, even while somebody writes the files', async () => {
    const credentials = await load(folder.write('n1', { days: [-1, 90] }))
    const before = untilOf(credentials)
    const { certificate, key } = folder.issue('n1', { days: [-1, 180] })
    folder.file('n1.pem', certificate)
    await credentials.review()
    expect([untilOf(credentials), events()]).toEqual([before, []])
    await credentials.review()
    await credentials.review()
    expect(log).toMatchObject([{ level: 'warn', message: expect.stringContaining('the former one stays in use') }])
    expect(events()).toEqual(['warn INVALID_ARGUMENT'])
    folder.file('n1-key.pem', key)
    await credentials.review()
    expect(untilOf(credentials)).toBeGreaterThan(before)
    expect(events()).toEqual(['info CERTIFICATE_CHANGED'])
  })

  test.skipIf(process.platform === 'win32')(
    'each switch of a symbolic link is noticed, as Kubernetes renews certificates',
    async () => {
      const link = join(folder.path, 'current')
      const folders = [new CertificateFolder(), new CertificateFolder()]
      cleanups.push(() => folders.map((each) => each.remove()))
      const point = (at: number): void => {
        rmSync(link, { force: true })
        symlinkSync(folders[at % 2]?.path ?? '', link)
      }
      for (const each of folders) each.write('n1')
      point(0)
      const file = (name: string): string => join(link, name)
      const credentials = await load({
        tlsCertificate: file('n1.pem'),
        tlsKey: file('n1-key.pem'),
        tlsAuthority: file('n1-authority.pem'),
      })
      for (let at = 1; at <= 10; at++) {
        point(at)
        await credentials.review()
      }
      expect(events()).toEqual(Array.from({ length: 10 }, () => 'info CERTIFICATE_CHANGED'))
      expect(changes).toBe(10)
    },
  )

  test('the log warns once before a certificate or its authority expires, and once when it has expired', async () => {
    folder.authority = newAuthority('ours', [-300, 10])
    const credentials = await load(folder.write('n1', { days: [-80, 90] }))
    await credentials.review()
    expect(log).toMatchObject([{ message: expect.stringMatching(/'ours' in .*n1-authority\.pem expires on 20/) }])
    expect(events()).toEqual(['warn CERTIFICATE_EXPIRES'])
    folder.write('n1', { days: [-80, -1] })
    await credentials.review()
    await credentials.review()
    expect(events()).toEqual(['info CERTIFICATE_CHANGED', 'error CERTIFICATE_EXPIRED', 'warn CERTIFICATE_EXPIRES'])
  })

  test('for a certificate that is valid for one day, the warning comes in the last fifth of that day, and not earlier', async () => {
    const credentials = await load(folder.write('n1', { days: [-0.7, 0.3] }))
    expect(credentials.certificates[0]).toMatchObject({ name: 'n1', isDue: false })
    folder.write('n1', { days: [-0.9, 0.1] })
    await credentials.review()
    expect(credentials.certificates[0]).toMatchObject({ isDue: true, hasExpired: false })
  })

  test('a wrong certificate file is refused at the start, and the error names the option and the path', async () => {
    const right = folder.write('n1')
    const other = folder.write('n2')
    const text = folder.file('text.pem', 'no certificate')
    const refuse = (wrong: Partial<CredentialSettings>): Promise<unknown> => load({ ...right, ...wrong }).catch(String)
    expect(await refuse({ tlsKey: other.tlsKey })).toMatch(/`tlsKey` must be the key of the certificate in .*n1\.pem/)
    expect(await refuse({ tlsKey: text })).toMatch(/`tlsKey` must be a file with a private key.*text\.pem has none/)
    expect(await refuse({ tlsCertificate: text })).toMatch(
      /`tlsCertificate` must be a file with certificates.*text\.pem/,
    )
    expect(await refuse({ tlsAuthority: '/no/such' })).toMatch(
      /`tlsAuthority` must be a file .* can read: .*no[\\/]such/,
    )
  })
})

describe('the file of the secret', () => {
  const texts = ({ secrets }: CredentialFiles): string[] => secrets.map((secret) => new TextDecoder().decode(secret))

  test("the second line of a secret's file is the former secret, and each change of the file takes effect at once", async () => {
    const secretFile = folder.file('secret', `${FIRST}\n`)
    const credentials = await load({ secretFile })
    const [first] = credentials.secrets
    folder.file('secret', `${SECOND}\r\n${FIRST}\r\n`)
    await credentials.review()
    expect(texts(credentials)).toEqual([SECOND, FIRST])
    expect(credentials.secrets[1]).toBe(first)
    folder.file('secret', SECOND)
    await credentials.review()
    await credentials.review()
    expect([texts(credentials), changes]).toEqual([[SECOND], 2])
    expect(events()).toEqual(['info SECRET_CHANGED', 'info SECRET_CHANGED'])
  })

  test('a secret file that Windows has saved gives the same secret, and nodes that misread it stay accepted', async () => {
    const secretFile = folder.file('secret', `\ufeff${FIRST}\r\n`)
    const { secrets } = await load({ secretFile })
    expect(secrets.map((secret) => Buffer.from(secret).toString())).toEqual([FIRST, `\ufeff${FIRST}`])
    writeFileSync(secretFile, `\ufeff${SECOND}\r\n${FIRST}\r\n`, 'utf16le')
    expect(texts(await load({ secretFile }))).toEqual([SECOND, FIRST])
    writeFileSync(secretFile, FIRST, 'utf16le')
    await expect(load({ secretFile })).rejects.toThrow('UTF-16 without a byte order mark: convert it to UTF-8')
  })

  test.each(['utf8', 'utf16le'] as const)(
    'a byte order mark before an empty line is no secret: %s',
    async (encoding) => {
      const secretFile = folder.file('secret', '')
      writeFileSync(secretFile, `\ufeff\r\n${FIRST}\r\n`, encoding)
      expect(texts(await load({ secretFile }))).toEqual([FIRST])
    },
  )

  test('a certificate that does not fit its key does not delay a new secret', async () => {
    const files = folder.write('n1')
    const credentials = await load({ ...files, secretFile: folder.file('secret', FIRST) })
    folder.file('n1-key.pem', folder.issue('n1').key)
    folder.file('secret', SECOND)
    await credentials.review()
    expect([texts(credentials), changes]).toEqual([[SECOND], 1])
  })

  test('a wrong secret file is refused at the start and ignored later, and no message shows a secret', async () => {
    const secretFile = folder.file('secret', FIRST)
    const credentials = await load({ secretFile })
    for (const wrong of ['', 'short', `${FIRST}\n${SECOND}\n${FIRST}`]) {
      folder.file('secret', wrong)
      await expect(load({ secretFile })).rejects.toMatchObject({
        code: 'INVALID_ARGUMENT',
        message: expect.stringMatching(
          /one or two lines of at least 32 bytes.*secret has (no lines|5 bytes|40 bytes, 41)/,
        ),
      })
      await credentials.review()
      await credentials.review()
    }
    expect(texts(credentials)).toEqual([FIRST])
    expect(JSON.stringify(log)).not.toContain('secret, with')
    expect(events()).toHaveLength(3)
  })
})

test.each([
  ['accepts', undefined, 'client'],
  ['dials', ['127.0.0.1'], 'server'],
])('a node that %s a connection names the purpose that the certificate of the other side lacks', (_, host, purpose) => {
  const socket = Object.assign(new TLSSocket(new Socket()), {
    authorizationError: 'INVALID_PURPOSE',
    getPeerX509Certificate: () => new X509Certificate(folder.issue('n2').certificate),
  })
  const peer = { role: 'peer', cluster: 'shop', node: 'n2', address: '', generation: 1 } as const
  expect(() => checkCertificate(socket, peer, host)).toThrow(`lacks the purpose "TLS ${purpose}"`)
  socket.destroy()
})
