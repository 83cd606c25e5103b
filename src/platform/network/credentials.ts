/** The secret and the certificates of this process. They are read again when their files change. */

import { clearTimeout, setTimeout } from 'node:timers'
import type { Settings } from '../../api/runtime/options.ts'
import { isTroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import type { Log } from '../../telemetry/log/log.ts'
import { dateOf, describeExpiry } from '../../telemetry/node/certificate.ts'
import type { CertificateFacts } from '../../telemetry/node/facts.ts'
import { type Certificates, certificateFacts, readCertificates } from './certificate.ts'
import { readSecretFile } from './secret-file.ts'
import { Tls } from './tls.ts'

/** How this process proves who it is, and recognises others. */
export interface Credentials {
  /** The cluster's secret, and another one that is accepted while the cluster changes it; empty if there is none. */
  readonly secrets: readonly Uint8Array[]
  /** Undefined: connections are not encrypted. */
  readonly tls: Tls | undefined
  /** Sets a handler for new secrets and authorities. Returns a function that removes it. */
  onChange(handler: (isOutdated: Change) => void): () => void
}

/** Tells whether a connection that was opened with this secret must be opened again. */
export type Change = (secret: Uint8Array | undefined) => boolean

export const NO_CREDENTIALS: Credentials = { secrets: [], tls: undefined, onChange: () => () => {} }

export type CredentialSettings = Pick<Settings, 'secret' | 'secretFile' | 'tlsCertificate' | 'tlsKey' | 'tlsAuthority'>

/** Selects the settings about credentials, in a form that can be passed to a thread. */
export function credentialsIn(settings: CredentialSettings): CredentialSettings {
  const { secret, secretFile, tlsCertificate, tlsKey, tlsAuthority } = settings
  return { secret, secretFile, tlsCertificate, tlsKey, tlsAuthority }
}

/** How often the files are read. */
const REVIEW_MS: Millis = 2_000

export class CredentialFiles implements Credentials {
  secrets: readonly Uint8Array[]
  readonly tls: Tls | undefined
  readonly #settings: CredentialSettings
  readonly #log: Pick<Log, 'add'>
  #certificates: Certificates | undefined
  readonly #handlers = new Set<(isOutdated: Change) => void>()
  #timer: NodeJS.Timeout | undefined
  /** The reasons why a new secret or certificate could not be used at the last review. */
  readonly #problems = new Map<string, string>()
  /** The warnings that the log already has. */
  readonly #reported = new Set<string>()

  private constructor(settings: CredentialSettings, { secrets, certificates }: Contents, log: Pick<Log, 'add'>) {
    this.#settings = settings
    this.#certificates = certificates
    this.#log = log
    this.secrets = secrets
    this.tls = certificates === undefined ? undefined : new Tls(certificates)
    this.#warnOfExpiry()
    if (settings.secretFile !== undefined || certificates !== undefined) this.#reviewLater()
  }

  /** Reads the files, and again whenever they change, until `close`. Rejects with `INVALID_ARGUMENT`. */
  static async load(settings: CredentialSettings, log: Pick<Log, 'add'> = { add: () => {} }): Promise<CredentialFiles> {
    const [secrets, certificates] = await Promise.all([readSecrets(settings), readTls(settings)])
    return new CredentialFiles(settings, { secrets, certificates }, log)
  }

  onChange(handler: (isOutdated: Change) => void): () => void {
    this.#handlers.add(handler)
    return () => void this.#handlers.delete(handler)
  }

  /** Describes the certificates; empty without TLS. */
  get certificates(): readonly CertificateFacts[] {
    return this.#certificates === undefined ? [] : certificateFacts(this.#certificates, Date.now())
  }

  /** Reads the files again. While one of them cannot be used, its former content stays in use. */
  async review(): Promise<void> {
    const isOtherSecret = await this.#attempt('secret', async () => this.#useSecrets(await readSecrets(this.#settings)))
    const isOtherAuthority = await this.#attempt('certificate', async () =>
      this.#useCertificates(await readTls(this.#settings, this.#certificates)),
    )
    this.#warnOfExpiry()
    if (!isOtherSecret && !isOtherAuthority) return
    const isOutdated = (secret: Uint8Array | undefined): boolean => isOtherAuthority || secret !== this.secrets[0]
    for (const handler of this.#handlers) handler(isOutdated)
  }

  close(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
  }

  #reviewLater(): void {
    const review = async (): Promise<void> => {
      await this.review()
      if (this.#timer !== undefined) this.#reviewLater()
    }
    this.#timer = setTimeout(() => void review(), REVIEW_MS)
    this.#timer.unref()
  }

  /** Returns whether the new contents change who may connect. */
  async #attempt(kind: string, use: () => Promise<boolean>): Promise<boolean> {
    try {
      const isOther = await use()
      this.#problems.delete(kind)
      return isOther
    } catch (error) {
      if (!isTroupeError(error)) throw error
      const { code, message } = error
      // Report a problem at the second review: somebody may be replacing the files one after the other.
      if (this.#problems.get(kind) === message)
        this.#reportOnce('warn', code, `the new ${kind} cannot be used, and the former one stays in use: ${message}`)
      this.#problems.set(kind, message)
      return false
    }
  }

  /** Returns whether the secrets are new. Equal ones stay the same objects, by which connections know them. */
  #useSecrets(secrets: readonly Uint8Array[]): boolean {
    const isSame =
      secrets.length === this.secrets.length && secrets.every((each, at) => isEqual(each, this.secrets[at]))
    if (isSame) return false
    this.secrets = secrets.map((each) => this.secrets.find((known) => isEqual(each, known)) ?? each)
    const text =
      secrets.length === 1 ? 'a new secret is in use' : 'a new secret is in use, and the former one is accepted'
    this.#report('info', 'SECRET_CHANGED', text)
    return true
  }

  /** Returns whether the authority is new. */
  #useCertificates(certificates: Certificates | undefined): boolean {
    const former = this.#certificates
    if (certificates === undefined || former === undefined || certificates === former) return false
    this.tls?.use(certificates)
    this.#certificates = certificates
    this.#reported.clear()
    const [own] = this.certificates
    this.#report('info', 'CERTIFICATE_CHANGED', `a new certificate is in use, until ${dateOf(own?.until ?? 0)}`)
    return certificates.authority !== former.authority
  }

  #warnOfExpiry(): void {
    for (const facts of this.certificates) {
      if (!facts.isDue) continue
      const code = facts.hasExpired ? 'CERTIFICATE_EXPIRED' : 'CERTIFICATE_EXPIRES'
      this.#reportOnce(facts.hasExpired ? 'error' : 'warn', code, describeExpiry(facts))
    }
  }

  #reportOnce(level: 'warn' | 'error', code: string, message: string): void {
    if (this.#reported.has(message)) return
    this.#reported.add(message)
    this.#report(level, code, message)
  }

  #report(level: 'info' | 'warn' | 'error', code: string, message: string): void {
    this.#log.add({ level, module: 'network', code, message })
  }
}

interface Contents {
  readonly secrets: readonly Uint8Array[]
  readonly certificates: Certificates | undefined
}

async function readSecrets({ secret, secretFile }: CredentialSettings): Promise<readonly Uint8Array[]> {
  if (secretFile !== undefined) return readSecretFile(secretFile)
  return secret === undefined ? [] : [new TextEncoder().encode(secret)]
}

async function readTls(settings: CredentialSettings, known?: Certificates): Promise<Certificates | undefined> {
  const { tlsCertificate, tlsKey, tlsAuthority } = settings
  if (tlsCertificate === undefined || tlsKey === undefined || tlsAuthority === undefined) return undefined
  return readCertificates({ tlsCertificate, tlsKey, tlsAuthority }, known)
}

function isEqual(one: Uint8Array, other: Uint8Array | undefined): boolean {
  return other !== undefined && Buffer.compare(one, other) === 0
}
