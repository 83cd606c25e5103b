/** Issues certificates: those that follow from a secret, and those of test clusters. Each has the same form: a P-256 key, and names of hosts. */

import {
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  sign,
  X509Certificate,
} from 'node:crypto'
import { isIP } from 'node:net'
import { bits, type Der, der, identifier, integer, octets, sequence, set, text, time } from './der.ts'

/** A certificate and its private key, both in PEM format. */
export interface Issued {
  readonly certificate: string
  readonly key: string
}

export interface Validity {
  readonly from: Date
  readonly until: Date
}

interface Request extends Validity {
  readonly name: string
  /** Host names and IP addresses. */
  readonly hosts: readonly string[]
  /** Whether a node may have the certificate, and not only a client. */
  readonly isForNodes: boolean
}

const ECDSA_WITH_SHA256 = sequence(identifier('1.2.840.10045.4.3.2'))
const COMMON_NAME = identifier('2.5.4.3')
const TLS_SERVER = identifier('1.3.6.1.5.5.7.3.1')
const TLS_CLIENT = identifier('1.3.6.1.5.5.7.3.2')
const MOST_NAME_LENGTH = 64
/** The seventh and sixth bit of a key's usage: to sign certificates, and lists of revoked ones. */
const SIGNS_CERTIFICATES = bits(Uint8Array.of(0b0000_0110), 1)
const SIGNS_MESSAGES = bits(Uint8Array.of(0b1000_0000), 7)
const YES = der(0x01, Uint8Array.of(0xff))

/** Makes an authority, which signs its own certificate. */
export function makeAuthority(name: string, validity: Validity, privateKey: KeyObject = newKey()): Issued {
  const publicKey = createPublicKey(privateKey)
  const extensions = [
    extension('2.5.29.19', sequence(YES), true),
    extension('2.5.29.15', SIGNS_CERTIFICATES, true),
    extension('2.5.29.14', octets(idOf(publicKey))),
  ]
  return issued({ ...validity, subject: name, issuer: name, publicKey, extensions }, privateKey, privateKey)
}

/** Issues a certificate by an authority that {@link makeAuthority} has made. */
export function issueCertificate(authority: Issued, request: Request): Issued {
  const privateKey = newKey()
  const publicKey = createPublicKey(privateKey)
  const signer = new X509Certificate(authority.certificate)
  const purposes = request.isForNodes ? [TLS_SERVER, TLS_CLIENT] : [TLS_CLIENT]
  const extensions = [
    extension('2.5.29.15', SIGNS_MESSAGES, true),
    extension('2.5.29.37', sequence(...purposes)),
    extension('2.5.29.17', sequence(...request.hosts.map(hostName))),
    extension('2.5.29.35', sequence(der(0x80, idOf(signer.publicKey)))),
  ]
  const issuer = signer.subject.replace(/^CN=/, '')
  const subject = request.name.slice(0, MOST_NAME_LENGTH)
  return issued({ ...request, subject, issuer, publicKey, extensions }, privateKey, createPrivateKey(authority.key))
}

function newKey(): KeyObject {
  return generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey
}

interface Contents extends Validity {
  readonly subject: string
  readonly issuer: string
  readonly publicKey: KeyObject
  readonly extensions: readonly Der[]
}

function issued(contents: Contents, own: KeyObject, signer: KeyObject): Issued {
  const { subject, issuer, from, until, publicKey, extensions } = contents
  const unsigned = sequence(
    // Version 3 of the standard X.509.
    der(0xa0, integer(2)),
    integer(1, ...randomBytes(15)),
    ECDSA_WITH_SHA256,
    commonName(issuer),
    sequence(time(from), time(until)),
    commonName(subject),
    publicKey.export({ type: 'spki', format: 'der' }),
    der(0xa3, sequence(...extensions)),
  )
  const certificate = sequence(unsigned, ECDSA_WITH_SHA256, bits(sign('sha256', unsigned, signer)))
  const key = own.export({ type: 'pkcs8', format: 'pem' }).toString()
  return { certificate: new X509Certificate(certificate).toString(), key }
}

function commonName(name: string): Der {
  return sequence(set(sequence(COMMON_NAME, text(name))))
}

function extension(id: string, value: Der, isCritical = false): Der {
  return sequence(identifier(id), ...(isCritical ? [YES] : []), octets(value))
}

function hostName(host: string): Der {
  return isIP(host) === 0 ? der(0x82, Buffer.from(host)) : der(0x87, addressBytes(host))
}

function addressBytes(address: string): Uint8Array {
  if (isIP(address) === 4) return Uint8Array.from(address.split('.').map(Number))
  const [head = '', tail] = address.split('::')
  const groups = (part = ''): number[] =>
    part === '' ? [] : part.split(':').map((group) => Number.parseInt(group, 16))
  const [before, after] = [groups(head), groups(tail)]
  const zeros = Array.from({ length: 8 - before.length - after.length }, () => 0)
  return Uint8Array.from([...before, ...zeros, ...after].flatMap((group) => [group >> 8, group & 0xff]))
}

/** Identifies a public key within a certificate. */
function idOf(key: KeyObject): Uint8Array {
  return createHash('sha256')
    .update(key.export({ type: 'spki', format: 'der' }))
    .digest()
    .subarray(0, 20)
}
