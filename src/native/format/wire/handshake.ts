/**
 * Runs the handshake of a new connection: both sides say who they are, prove that they hold the cluster's secret, and
 * agree on a protocol version.
 *
 * ```
 * dialer → hello      listener → hello      dialer → proof      listener → ready (with its own proof)
 * ```
 *
 * Either side may answer `refuse` instead. A proof is an HMAC-SHA256 over both hellos, keyed by the secret. The secret
 * itself is never sent. Each hello carries a fresh nonce, which prevents replay; the proofs of the two sides differ,
 * which prevents reflection. The dialer proves first, so that a listener gives strangers no HMAC to attack offline.
 *
 * While a cluster changes its secret, a side may have two. Then the dialer sends a proof for each, and the listener
 * answers with one for the secret that both have.
 *
 * The handshake neither encrypts nor signs later frames; TLS does both. With certificates, the handshake runs inside TLS.
 * With only a secret, TLS follows it (docs/decisions/0131).
 */

import { shown } from '../../../base/argument.ts'
import { ByteReader, ByteWriter, malformed } from '../../../base/binary/bytes.ts'
import { type ErrorCode, TroupeError } from '../../../base/error.ts'
import { isNodeId } from '../../../base/identity.ts'
import { LEVEL_0_6, type Level, LOWEST_LEVEL } from '../command/level.ts'

/** The protocol version of Troupe 0.6.0. It changes no frame, and only tells this release from the earlier ones. */
const PROTOCOL_0_6 = 2

/** The versions of the protocol between processes that this code can speak. */
const PROTOCOL_VERSIONS: VersionRange = { min: 1, max: PROTOCOL_0_6 }

export const FEATURE = {
  /** Each later frame begins with a CRC-32 of its rest: TCP's own checksum misses one damaged packet in 65,536. */
  checksums: 1,
  /** Each frame's length is sent twice, the second time inverted: a damaged length would make the receiver wait. */
  checkedLengths: 2,
  /** With a secret, TLS follows the handshake. Without one, the proofs use the key of the user. Since version 0.6.0. */
  privacy: 4,
} as const

const FRAME_FEATURES = FEATURE.checksums | FEATURE.checkedLengths

export const NONCE_BYTES = 32
const PROOF_BYTES = 32
const MAGIC = 0x45505254 // The first bytes of a hello: 'TRPE', read as a little-endian number.
const MOST_CLUSTER_BYTES = 128
const MOST_NODE_BYTES = 64
const MOST_ADDRESS_BYTES = 300
const MOST_REASON_BYTES = 1024

/** The error codes that a refusal may carry. Any other code from the network is reported as `VERSION_SKEW`. */
const REFUSAL_CODES: readonly ErrorCode[] = [
  'UNAUTHENTICATED',
  'WRONG_CLUSTER',
  'VERSION_SKEW',
  'DIRECTORY_IN_USE',
  'OVERLOADED',
]

const HELLO = 1
const PROOF = 2
const READY = 3
const REFUSE = 4
/** No frame has this type: it separates the name of a connection from the proofs. */
const CONNECTION = 5

export interface VersionRange {
  readonly min: number
  readonly max: number
}

export interface Party {
  /** A `'client'` hosts no replicas; only a client may leave `cluster` and `node` empty. */
  readonly role: 'peer' | 'client'
  /** The name of the cluster; empty to accept any cluster and learn its name from the other side. */
  readonly cluster: string
  readonly node: string
  /** How many times the node has started with its data directory. */
  readonly generation: number
  /** A random number that identifies this start of the node; 0 for a client. */
  readonly start?: number | undefined
  /** Where the node can be reached, as `host:port`; empty for a client. */
  readonly address: string
}

export interface HandshakeSettings extends Party {
  /** The cluster's secret. Both sides need the same one, or none. */
  readonly secret?: Uint8Array | undefined
  /** Another secret that this side accepts too, while the cluster changes its secret. */
  readonly formerSecret?: Uint8Array | undefined
  /** Called with the other side's hello, before anything else is sent. Throws to refuse the other side. */
  readonly identify?: ((peer: Party) => void) | undefined
  /** Called by a listener once the dialer has proved that it holds the secret. Throws to refuse the dialer. */
  readonly admit?: (peer: Party) => void
  /** Default: 1 to 2. */
  readonly versions?: VersionRange
  /** Bits of {@link FEATURE}. The connection uses the features that both sides have. Default: those of frames. */
  readonly features?: number
  /**
   * Returns a key that only the processes of this user know. A side with this function offers `FEATURE.privacy`. Undefined
   * if the connection is private already.
   */
  readonly userKey?: (() => Uint8Array) | undefined
  /** The highest level of the cluster that this side has seen. Default: none. */
  readonly level?: Level | undefined
}

export interface HandshakeCrypto {
  /** Returns 32 fresh, unpredictable bytes. */
  nonce(): Uint8Array
  /** HMAC-SHA256. */
  hmac(key: Uint8Array, bytes: Uint8Array): Uint8Array
}

export interface Agreement {
  readonly peer: Party
  /** The highest protocol version that both sides speak. */
  readonly version: number
  readonly features: number
  /** The secret that both sides have proved to hold; undefined if the cluster has none. */
  readonly secret: Uint8Array | undefined
  /** The secret that this side preferred when the handshake began. */
  readonly preferred: Uint8Array | undefined
  /** If TLS must follow: bytes that both sides know, and that no other connection has. */
  readonly connectionId?: Uint8Array
}

/** The handshake's state after a frame, and the frame to send now, if any. */
export type HandshakeStep =
  | { readonly type: 'waiting'; readonly send: Uint8Array }
  | { readonly type: 'accepted'; readonly send: Uint8Array | undefined; readonly agreement: Agreement }
  | { readonly type: 'refused'; readonly send: Uint8Array | undefined; readonly error: TroupeError }

interface Hello extends Party {
  readonly bytes: Uint8Array
  readonly versions: VersionRange
  readonly features: number
  readonly authenticates: boolean
}

/** One side of one handshake. Frames have no length prefix here. A step other than `'waiting'` is the last. */
export class Handshake {
  readonly side: 'dialer' | 'listener'
  readonly #settings: HandshakeSettings
  readonly #crypto: HandshakeCrypto
  readonly #own: Hello
  /** The secrets that this side accepts. It prefers the first. */
  readonly #secrets: readonly Uint8Array[]
  /** The keys of the proofs: the secrets, or else the key of the user. */
  #keys: readonly Uint8Array[]
  #theirs: Hello | undefined

  constructor(side: 'dialer' | 'listener', settings: HandshakeSettings, crypto: HandshakeCrypto) {
    this.side = side
    this.#settings = settings
    this.#secrets = [settings.secret, settings.formerSecret].filter((secret) => secret !== undefined)
    this.#keys = this.#secrets
    this.#crypto = crypto
    this.#own = writeHello(settings, crypto.nonce())
  }

  /** The first frame to send; undefined for a listener, which waits for the dialer's. */
  start(): Uint8Array | undefined {
    return this.side === 'dialer' ? this.#own.bytes : undefined
  }

  receive(frame: Uint8Array): HandshakeStep {
    try {
      return this.#step(new ByteReader(frame))
    } catch (error) {
      if (!(error instanceof TroupeError)) throw error
      // A malformed frame gets no answer: the other side may speak any protocol.
      const answers = error.code !== 'DATA_DAMAGED' && !(error instanceof RefusedByOther)
      return { type: 'refused', send: answers ? writeRefusal(error) : undefined, error }
    }
  }

  #step(reader: ByteReader): HandshakeStep {
    const type = reader.u8()
    if (type === REFUSE) throw readRefusal(reader)
    if (this.#theirs === undefined) {
      if (type !== HELLO) throw malformed('a handshake must begin with a frame of the type hello')
      this.#theirs = readHello(reader)
      this.#settings.identify?.(this.#theirs)
      checkHellos(this.#own, this.#theirs)
      this.#checkAge(this.#theirs)
      this.#choosePrivacy(this.#theirs)
      return { type: 'waiting', send: this.side === 'dialer' ? this.#proof(PROOF, this.#keys) : this.#own.bytes }
    }
    if (type !== (this.side === 'dialer' ? READY : PROOF)) throw malformed('a frame of a handshake came out of order')
    const key = this.#commonKey(reader, type)
    if (this.side === 'listener') this.#settings.admit?.(this.#theirs)
    const send = this.side === 'dialer' ? undefined : this.#proof(READY, key === undefined ? [] : [key])
    const [preferred] = this.#secrets
    const secret = preferred && key
    const agreement = { ...agreementOf(this.#own, this.#theirs), secret, preferred }
    if (secret === undefined || !isPrivate(agreement)) return { type: 'accepted', send, agreement }
    return { type: 'accepted', send, agreement: { ...agreement, connectionId: this.#sign(secret, CONNECTION) } }
  }

  #checkAge(theirs: Hello): void {
    if (!isTooOld(agreementOf(this.#own, theirs), this.#settings)) return
    throw new TroupeError(
      'VERSION_SKEW',
      `${nameOf(theirs)} runs a version before 0.6.0, which a cluster refuses from level 7 on: upgrade it to Troupe 0.6.0 or later`,
      { details: { level: LEVEL_0_6 } },
    )
  }

  /** The proofs cover both hellos, so nobody between two sides with a secret can remove the feature. */
  #choosePrivacy(theirs: Hello): void {
    const { userKey } = this.#settings
    if (userKey !== undefined && isPrivate(theirs) && !theirs.authenticates) this.#keys = [userKey()]
  }

  /** Writes a proof for each secret. */
  #proof(type: number, secrets: readonly Uint8Array[]): Uint8Array {
    const writer = new ByteWriter(128)
    writer.u8(type)
    if (secrets.length === 0) writer.blob(new Uint8Array(0))
    for (const secret of secrets) writer.blob(this.#sign(secret, type))
    return writer.take()
  }

  #commonKey(reader: ByteReader, type: number): Uint8Array | undefined {
    const proofs = [reader.blob(PROOF_BYTES)]
    if (reader.remaining > 0) proofs.push(reader.blob(PROOF_BYTES))
    if (this.#keys.length === 0) return undefined
    for (const key of this.#keys) {
      const expected = this.#sign(key, type)
      if (proofs.some((proof) => equalInConstantTime(proof, expected))) return key
    }
    const problem = this.#own.authenticates
      ? 'the two sides have different secrets:'
      : 'a node without a secret admits only its own user, who can read its file ~/.troupe-http-key: use that user and HOME, or'
    throw new TroupeError(
      'UNAUTHENTICATED',
      `${problem} give all nodes and clients of the cluster the same \`secret\` (TROUPE_SECRET)`,
    )
  }

  #sign(secret: Uint8Array, type: number): Uint8Array {
    const [dialer, listener] = this.side === 'dialer' ? [this.#own, this.#theirs] : [this.#theirs, this.#own]
    const transcript = new ByteWriter(1024)
    transcript.text('troupe handshake 1')
    transcript.u8(type)
    transcript.blob(dialer?.bytes ?? new Uint8Array(0))
    transcript.blob(listener?.bytes ?? new Uint8Array(0))
    return this.#crypto.hmac(secret, transcript.take())
  }
}

function checkHellos(own: Hello, theirs: Hello): void {
  if (own.authenticates !== theirs.authenticates) {
    const [holder, other] = own.authenticates ? [own, theirs] : [theirs, own]
    throw new TroupeError(
      'UNAUTHENTICATED',
      `${nameOf(holder)} requires a secret and ${nameOf(other)} has none: ` +
        "set the cluster's `secret` (TROUPE_SECRET) there",
    )
  }
  if (commonVersion(own, theirs) < Math.max(own.versions.min, theirs.versions.min)) {
    throw new TroupeError(
      'VERSION_SKEW',
      `${nameOf(own)} speaks protocol versions ${own.versions.min} to ${own.versions.max}, ` +
        `${nameOf(theirs)} ${theirs.versions.min} to ${theirs.versions.max}: upgrade the older one`,
    )
  }
  const anyCluster = own.cluster === '' || theirs.cluster === ''
  if (!anyCluster && own.cluster !== theirs.cluster) {
    throw new TroupeError(
      'WRONG_CLUSTER',
      `${nameOf(own)} belongs to cluster '${own.cluster}', ${nameOf(theirs)} to '${theirs.cluster}': ` +
        'check `cluster`, `join` and `connect`',
    )
  }
}

function agreementOf(own: Hello, theirs: Hello): Omit<Agreement, 'secret' | 'preferred'> {
  const { role, cluster, node, generation, start, address } = theirs
  return {
    peer: { role, cluster, node, generation, start, address },
    version: commonVersion(own, theirs),
    features: (own.features & theirs.features) >>> 0,
  }
}

export function isPrivate({ features }: Pick<Agreement, 'features'>): boolean {
  return (features & FEATURE.privacy) !== 0
}

/** From level 7 on, the other side must run 0.6.0, and must have privacy if this side offers it. */
export function isTooOld(
  agreement: Pick<Agreement, 'version' | 'features'>,
  { level = 0, userKey }: Pick<HandshakeSettings, 'level' | 'userKey'>,
): boolean {
  return level >= LEVEL_0_6 && (agreement.version < PROTOCOL_0_6 || (userKey !== undefined && !isPrivate(agreement)))
}

function commonVersion(own: Hello, theirs: Hello): number {
  return Math.min(own.versions.max, theirs.versions.max)
}

export function nameOf(party: Party): string {
  return party.role === 'client' ? 'the client' : `node '${party.node}'`
}

/** Writes a hello. Its layout never changes: a later version may only add fields at its end. */
function writeHello(settings: HandshakeSettings, nonce: Uint8Array): Hello {
  const { role, cluster, node, generation, start = 0, address, versions = PROTOCOL_VERSIONS } = settings
  const features = (settings.features ?? FRAME_FEATURES) + (settings.userKey === undefined ? 0 : FEATURE.privacy)
  const authenticates = settings.secret !== undefined
  const writer = new ByteWriter(512)
  writer.u8(HELLO)
  writer.u32(MAGIC)
  writer.u16(versions.min)
  writer.u16(versions.max)
  writer.u32(features)
  writer.u8(role === 'peer' ? 1 : 2)
  writer.u8(authenticates ? 1 : 0)
  writer.raw(nonce)
  writer.u53(generation)
  writer.text(cluster)
  writer.text(node)
  writer.text(address)
  writer.u53(start)
  return { role, cluster, node, generation, start, address, versions, features, authenticates, bytes: writer.take() }
}

function readHello(reader: ByteReader): Hello {
  if (reader.u32() !== MAGIC)
    throw malformed('the other side does not speak the Troupe protocol: check the address and the port')
  const versions = { min: reader.u16(), max: reader.u16() }
  const features = reader.u32()
  const role = reader.u8() === 1 ? 'peer' : 'client'
  const authenticates = reader.u8() === 1
  reader.raw(NONCE_BYTES)
  const generation = reader.u53()
  const cluster = reader.text(MOST_CLUSTER_BYTES)
  const node = reader.text(MOST_NODE_BYTES)
  const address = reader.text(MOST_ADDRESS_BYTES)
  // Only the hello of the first version ends here. Those of 0.2.0 to 0.5.0 are alike: see decision 17.
  if (reader.remaining === 0) {
    const message = 'version 0.1.0 is too old: upgrade all clients, stop all nodes, and start them with the new version'
    throw new TroupeError('VERSION_SKEW', message, { details: { level: LOWEST_LEVEL } })
  }
  const start = reader.u53()
  if (role === 'peer' && (cluster === '' || !isNodeId(node)))
    throw malformed(`a node has introduced itself with the invalid name ${shown(node)} or cluster ${shown(cluster)}`)
  return {
    role,
    cluster,
    node,
    generation,
    start,
    address,
    versions,
    features,
    authenticates,
    bytes: reader.bytes.slice(),
  }
}

/** A refusal that the other side has sent; it needs no answer. */
class RefusedByOther extends TroupeError {}

function writeRefusal(error: TroupeError): Uint8Array {
  const writer = new ByteWriter(256)
  writer.u8(REFUSE)
  writer.text(error.code)
  // A character takes at most three bytes in UTF-8.
  writer.text(error.message.slice(0, Math.floor(MOST_REASON_BYTES / 3)))
  return writer.take()
}

function readRefusal(reader: ByteReader): RefusedByOther {
  const text = reader.text(64)
  const code = REFUSAL_CODES.find((known) => known === text) ?? 'VERSION_SKEW'
  const reason = reader.text(MOST_REASON_BYTES).replace(/\p{C}/gu, ' ')
  return new RefusedByOther(code, `the other side refused the connection: ${reason}`)
}

function equalInConstantTime(a: Uint8Array, b: Uint8Array): boolean {
  let difference = a.length ^ b.length
  for (const [at, byte] of b.entries()) difference |= byte ^ (a[at] ?? 0)
  return difference === 0
}
