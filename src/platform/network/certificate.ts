/** Reads the certificates of this process, and says what is wrong with those of others. */

import { createPrivateKey, X509Certificate } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { isIP, type Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import { shown } from '../../base/argument.ts'
import { messageOf, TroupeError } from '../../base/error.ts'
import type { Millis, WallMillis } from '../../base/time.ts'
import { decodePem } from '../../base/value/encoding.ts'
import { nameOf, type Party } from '../../native/format/wire/handshake.ts'
import { dateOf } from '../../telemetry/node/certificate.ts'
import type { CertificateFacts } from '../../telemetry/node/facts.ts'

/** The paths of the three files, as the options of `open` name them. */
export interface TlsFiles {
  readonly tlsCertificate: string
  readonly tlsKey: string
  readonly tlsAuthority: string
}

/** The contents of the three files, which fit each other. */
export interface Certificates {
  /** The certificate of this process, which may be followed by those of intermediate authorities. */
  readonly certificate: string
  readonly key: string
  readonly authority: string
  /** The certificates in these texts, that of this process first. */
  readonly all: readonly Dated[]
}

interface Dated extends Pick<CertificateFacts, 'name' | 'file' | 'until'> {
  readonly from: WallMillis
}

const PEM = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g
/** The purpose "TLS server" in a certificate. */
const SERVER_PURPOSE = '1.3.6.1.5.5.7.3.1'
const DAY_MS: Millis = 86_400_000
const MOST_NOTICE_MS: Millis = 14 * DAY_MS
/** The part of a certificate's life in which it should be renewed: some certificates live for a few hours only. */
const LAST_PART = 1 / 5

/**
 * Reads the files. Rejects with `INVALID_ARGUMENT`, which names the file. Does not check dates, because clocks may be
 * wrong.
 *
 * @param known the contents at the last time, which are returned again if the files have not changed
 */
export async function readCertificates(files: TlsFiles, known?: Certificates): Promise<Certificates> {
  const [certificate, key, authority] = await Promise.all([
    read(files, 'tlsCertificate'),
    read(files, 'tlsKey'),
    read(files, 'tlsAuthority'),
  ])
  if (certificate === known?.certificate && key === known.key && authority === known.authority) return known
  const own = parse(certificate, files, 'tlsCertificate')
  const authorities = parse(authority, files, 'tlsAuthority')
  if (own[0]?.checkPrivateKey(parseKey(key, files)) !== true) {
    throw new TroupeError(
      'INVALID_ARGUMENT',
      `\`tlsKey\` must be the key of the certificate in ${files.tlsCertificate}, got another key in ${files.tlsKey}: replace one of the two files`,
    )
  }
  const dated = (file: string) => (each: X509Certificate) => ({
    name: subjectOf(each),
    file,
    from: Date.parse(each.validFrom),
    until: Date.parse(each.validTo),
  })
  const all = [...own.map(dated(files.tlsCertificate)), ...authorities.map(dated(files.tlsAuthority))]
  return { certificate, key, authority, all }
}

/** Tells which certificates of this process have expired, or will soon. */
export function certificateFacts({ all }: Certificates, now: WallMillis): readonly CertificateFacts[] {
  return all.map(({ from, until, ...rest }) => {
    const notice = Math.min(MOST_NOTICE_MS, (until - from) * LAST_PART)
    return { ...rest, until, isDue: now > until - notice, hasExpired: now > until }
  })
}

/**
 * Checks the certificate at the other end of a connection. Throws `UNAUTHENTICATED`, which names the certificate, the
 * reason and the remedy.
 *
 * @param peer the other side, as it has introduced itself
 * @param hosts the names of the host that this process has dialled; undefined if the other side has dialled
 */
export function checkCertificate(socket: Socket, peer: Party, hosts?: readonly string[]): void {
  if (!(socket instanceof TLSSocket))
    throw refusal(
      `the node accepts only TLS, and ${nameOf(peer)} uses none`,
      'set `tlsCertificate`, `tlsKey` and `tlsAuthority` there',
    )
  const certificate = socket.getPeerX509Certificate()
  if (certificate === undefined)
    throw refusal(`${nameOf(peer)} has sent no certificate`, 'set `tlsCertificate`, `tlsKey` and `tlsAuthority` there')
  const name = `the certificate ${shown(subjectOf(certificate))} of ${nameOf(peer)}`
  if (!socket.authorized) {
    const code = String(socket.authorizationError)
    throw code === 'INVALID_PURPOSE'
      ? noPurpose(name, hosts === undefined ? 'client' : 'server')
      : untrusted(name, certificate, code)
  }
  if (peer.role === 'client') return
  if (hosts === undefined ? isForServers(certificate) : [...hosts, peer.node].some((host) => names(certificate, host)))
    return
  if (hosts === undefined) throw noPurpose(name, 'server')
  const own = shown(certificate.subjectAltName ?? '')
  throw refusal(
    `${name} is valid for the names ${own}, but neither for ${shown(hosts[0])} nor for ${shown(peer.node)}`,
    'make a certificate with one of these two names',
  )
}

function untrusted(name: string, certificate: X509Certificate, code: string): TroupeError {
  const { validFrom, validTo, issuer } = certificate
  const isOver = Date.parse(validTo) < Date.now()
  if (code === 'CERT_HAS_EXPIRED') {
    if (!isOver)
      return refusal(
        `the authority that issued ${name} has expired`,
        'create a new authority, and new certificates with it',
      )
    return refusal(`${name} expired on ${dateOf(Date.parse(validTo))}`, 'replace its files; no restart is needed')
  }
  if (code === 'CERT_NOT_YET_VALID') {
    const begin = dateOf(Date.parse(validFrom))
    return refusal(`${name} is not valid before ${begin}`, 'check the clocks of both machines')
  }
  const by = shown(commonName(issuer))
  return refusal(
    `${name} was issued by ${by}, which \`tlsAuthority\` does not contain (${code})`,
    "use a certificate of the cluster's authority, or add the other authority to the file",
  )
}

function refusal(problem: string, remedy: string): TroupeError {
  return new TroupeError('UNAUTHENTICATED', `${problem}: ${remedy}`)
}

function noPurpose(name: string, purpose: 'server' | 'client'): TroupeError {
  const remedy = 'make a certificate with this purpose; a node needs both "TLS server" and "TLS client"'
  return refusal(`${name} lacks the purpose "TLS ${purpose}"`, remedy)
}

function names(certificate: X509Certificate, host: string): boolean {
  return (isIP(host) === 0 ? certificate.checkHost(host) : certificate.checkIP(host)) !== undefined
}

/** Whether a node may have this certificate. `keyUsage` has the extended purposes, and is undefined if there are none. */
function isForServers({ keyUsage }: { readonly keyUsage: readonly string[] | undefined }): boolean {
  return keyUsage?.includes(SERVER_PURPOSE) ?? true
}

async function read(files: TlsFiles, option: keyof TlsFiles): Promise<string> {
  try {
    return decodePem(await readFile(files[option]))
  } catch (cause) {
    const message = `\`${option}\` must be a file that this process can read: ${messageOf(cause)}`
    throw new TroupeError('INVALID_ARGUMENT', message, { cause })
  }
}

function parse(text: string, files: TlsFiles, option: keyof TlsFiles): readonly X509Certificate[] {
  try {
    const found = (text.match(PEM) ?? []).map((pem) => new X509Certificate(pem))
    if (found.length > 0) return found
  } catch {
    // The text between the two lines is no certificate.
  }
  throw new TroupeError(
    'INVALID_ARGUMENT',
    `\`${option}\` must be a file with certificates in the format PEM, and ${files[option]} has none`,
  )
}

function parseKey(text: string, { tlsKey }: TlsFiles): ReturnType<typeof createPrivateKey> {
  try {
    return createPrivateKey(text)
  } catch {
    throw new TroupeError(
      'INVALID_ARGUMENT',
      `\`tlsKey\` must be a file with a private key in the format PEM, without a password, and ${tlsKey} has none`,
    )
  }
}

function subjectOf({ subject, subjectAltName = '' }: X509Certificate): string {
  return commonName(subject) || subjectAltName
}

/** Returns `n1` for a name such as `O=Shop\nCN=n1`. */
function commonName(name: string | undefined): string {
  return /^CN=(.*)$/m.exec(name ?? '')?.[1] ?? name ?? ''
}
