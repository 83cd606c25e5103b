/** `troupe certificates`: makes an authority and certificates for a test cluster. */

import { X509Certificate } from 'node:crypto'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { formatAddress, parseAddress } from '../../../../api/runtime/address.ts'
import { messageOf, TroupeError } from '../../../../base/error.ts'
import { decodePem } from '../../../../base/value/encoding.ts'
import { makeDirectory } from '../../../../platform/disk/make-directory.ts'
import { writePrivateFile } from '../../../../platform/disk/private-file.ts'
import { type Issued, issueCertificate, makeAuthority } from '../../../../platform/network/issue-certificate.ts'
import { HELP_FLAG } from '../../client/client-command.ts'
import type { Command } from '../../line/command.ts'
import type { CommandLine } from '../../line/command-line.ts'
import type { Result } from '../../line/result.ts'
import { columns } from '../../terminal/layout.ts'

const DAY_MS = 86_400_000
const USUAL_MS = 365 * DAY_MS
const AUTHORITY_MS = 10 * USUAL_MS
/** Certificates begin a little earlier, because the clocks of machines differ. */
const TOLERANCE_MS = DAY_MS / 24
const LOCAL = { name: 'localhost', hosts: ['localhost', '127.0.0.1', '::1'] }

export const CERTIFICATES_COMMAND: Command = {
  name: 'certificates',
  summary: 'make certificates for a test cluster',
  parameters: ['[HOST…]'],
  flags: {
    directory: { value: 'PATH', help: 'where to write the files; default certificates' },
    for: { value: 'DURATION', help: 'how long the certificates are valid, such as 90d; default 365d' },
    json: { help: 'print JSON' },
    ...HELP_FLAG,
  },
  examples: [
    ['troupe certificates', 'for nodes and clients on this machine'],
    ['troupe certificates 10.0.0.1 10.0.0.2 node3.example.org', 'for nodes on other machines, one certificate each'],
    ['troupe certificates --for 1h', 'again: new certificates of the same authority'],
  ],
  notes: [
    `Writes the authority, a certificate for each HOST, and one for all clients, each with its key. HOST is the name or
address at which others reach a node. Nodes load new files without a restart.`,
    `This is for tests: the key of the authority lies beside the certificates, and a program that has it can connect. In
production, use the authority of your company, Kubernetes or a cloud.`,
  ],
  run: makeCertificates,
}

interface Written {
  readonly hosts: readonly string[]
  readonly certificate: string
  readonly key: string
}

function makeCertificates(line: CommandLine): Result {
  const directory = line.text('directory') ?? 'certificates'
  const hosts = line.parameters(0).map((host) => checkHost(host, line))
  const now = Date.now()
  const until = new Date(now + (line.milliseconds('for') ?? USUAL_MS))
  const validity = { from: new Date(now - TOLERANCE_MS), until }
  const authorityFile = join(directory, 'authority.pem')
  const nodes = hosts.length === 0 ? [LOCAL] : hosts.map((host) => ({ name: host, hosts: [host] }))
  const written = inDirectory(directory, () => {
    const authority = openAuthority(directory, validity.from)
    const issue = (name: string, names: readonly string[], isForNodes: boolean): Written => {
      const issued = issueCertificate(authority, { ...validity, name, hosts: names, isForNodes })
      return { hosts: isForNodes ? names : [], ...write(directory, name.replaceAll(':', '-'), issued) }
    }
    return [...nodes.map((node) => issue(node.name, node.hosts, true)), issue('client', ['client'], false)]
  })
  const json = { authority: authorityFile, until: until.toISOString(), certificates: written }
  return { json, text: () => describe(authorityFile, written) }
}

async function describe(authority: string, written: readonly Written[]): Promise<string> {
  const rows = written.map(({ hosts, certificate, key }) => {
    const whose = hosts.length === 0 ? 'clients' : `the node at ${hosts.join(', ')}`
    return [`  ${whose}`, `TROUPE_TLS_CERTIFICATE=${certificate}`, `TROUPE_TLS_KEY=${key}`]
  })
  return `Set TROUPE_TLS_AUTHORITY=${authority} for all nodes and clients, and for\n${await columns(rows)}`
}

function checkHost(host: string, line: CommandLine): string {
  try {
    return parseAddress(formatAddress({ host, port: 1 })).host
  } catch {
    throw line.wrong(`HOST must be a host name or an IP address without a port, got '${host}'`)
  }
}

/** Returns the authority in the directory. Makes one if there is none, or if it has expired. */
function openAuthority(directory: string, from: Date): Issued {
  const [certificate, key] = ['authority.pem', 'authority-key.pem'].map((name) => join(directory, name))
  if (certificate !== undefined && key !== undefined && existsSync(certificate) && existsSync(key)) {
    const authority = { certificate: decodePem(readFileSync(certificate)), key: decodePem(readFileSync(key)) }
    if (Date.parse(new X509Certificate(authority.certificate).validTo) > Date.now()) return authority
  }
  const until = new Date(from.getTime() + AUTHORITY_MS)
  const authority = makeAuthority(`test authority ${from.toISOString().slice(0, 16)}`, { from, until })
  write(directory, 'authority', authority)
  return authority
}

function write(directory: string, name: string, { certificate, key }: Issued): Omit<Written, 'hosts'> {
  const files = { certificate: join(directory, `${name}.pem`), key: join(directory, `${name}-key.pem`) }
  writePrivateFile(files.key, key)
  writeFileSync(files.certificate, certificate)
  return files
}

function inDirectory<Result>(directory: string, work: () => Result): Result {
  try {
    makeDirectory(directory)
    return work()
  } catch (cause) {
    throw new TroupeError(
      'DIRECTORY_UNUSABLE',
      `cannot write certificates into ${directory} (${messageOf(cause)}): choose another directory with --directory`,
      { cause },
    )
  }
}
