/** The files of a test cluster with certificates, in a folder that is removed after the test. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TlsFiles } from '../../../../src/platform/network/certificate.ts'
import { type Credentials, NO_CREDENTIALS } from '../../../../src/platform/network/credentials.ts'
import { type Issued, issueCertificate, makeAuthority } from '../../../../src/platform/network/issue-certificate.ts'

const DAY_MS = 86_400_000

export function withSecret(secret: Uint8Array | undefined): Credentials {
  return { ...NO_CREDENTIALS, secrets: secret === undefined ? [] : [secret] }
}

interface Wishes {
  readonly hosts?: readonly string[]
  readonly isForNodes?: boolean
  /** From when to when the certificate is valid, in days from now. */
  readonly days?: readonly [from: number, until: number]
}

export class CertificateFolder {
  readonly path: string = mkdtempSync(join(tmpdir(), 'troupe-certificates-'))
  authority: Issued = newAuthority('ours')

  /** Writes a certificate with its key and the authority. Without wishes, it is for a node on this machine. */
  write(name: string, wishes: Wishes = {}): TlsFiles {
    return this.put(name, this.issue(name, wishes))
  }

  issue(name: string, { hosts = ['127.0.0.1'], isForNodes = true, days = [-1, 90] }: Wishes = {}): Issued {
    return issueCertificate(this.authority, { name, hosts, isForNodes, ...validity(days) })
  }

  put(name: string, { certificate, key }: Issued, authority: string = this.authority.certificate): TlsFiles {
    return {
      tlsCertificate: this.file(`${name}.pem`, certificate),
      tlsKey: this.file(`${name}-key.pem`, key),
      tlsAuthority: this.file(`${name}-authority.pem`, authority),
    }
  }

  file(name: string, content: string): string {
    const path = join(this.path, name)
    writeFileSync(path, content)
    return path
  }

  remove(): void {
    rmSync(this.path, { recursive: true })
  }
}

export function newAuthority(name: string, days: readonly [number, number] = [-2, 900]): Issued {
  return makeAuthority(name, validity(days))
}

function validity([from, until]: readonly [number, number]): { readonly from: Date; readonly until: Date } {
  const now = Date.now()
  return { from: new Date(now + from * DAY_MS), until: new Date(now + until * DAY_MS) }
}
