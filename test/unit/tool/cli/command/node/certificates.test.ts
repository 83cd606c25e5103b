import { X509Certificate } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import * as fc from 'fast-check'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { issueCertificate, makeAuthority } from '../../../../../../src/platform/network/issue-certificate.ts'
import { COMMANDS } from '../../../../../../src/tool/cli/run.ts'
import { testRuns } from '../../../../../seeds.ts'
import { FakeTerminal } from '../../fake-terminal.ts'

let directory: string
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'troupe-certificates-'))
})
afterEach(() => {
  rmSync(directory, { recursive: true })
})

const certificateIn = (name: string): X509Certificate => new X509Certificate(readFileSync(join(directory, name)))

test('`troupe certificates` makes an authority, and certificates for nodes on this machine and for clients', async () => {
  const terminal = new FakeTerminal()
  expect(await terminal.run(['certificates', '--directory', directory])).toBe(0)
  const authority = certificateIn('authority.pem')
  expect([authority.ca, authority.verify(authority.publicKey)]).toEqual([true, true])
  const node = certificateIn('localhost.pem')
  expect([node.ca, node.checkIssued(authority), node.verify(authority.publicKey)]).toEqual([false, true, true])
  expect([node.checkHost('localhost'), node.checkIP('127.0.0.1'), node.checkIP('::1')]).not.toContain(undefined)
  expect(certificateIn('client.pem').keyUsage).toEqual(['1.3.6.1.5.5.7.3.2'])
  expect(statSync(join(directory, 'localhost-key.pem')).mode & 0o777).toBe(process.platform === 'win32' ? 0o666 : 0o600)
  expect(terminal.out.join('\n')).toContain(`TROUPE_TLS_CERTIFICATE=${join(directory, 'localhost.pem')}`)
})

test('a second call of `troupe certificates` signs new certificates with the same authority, and uses the hosts and duration that it names', async () => {
  const terminal = new FakeTerminal()
  await terminal.run(['certificates', '--directory', directory])
  const authority = certificateIn('authority.pem')
  const words = ['certificates', '10.0.0.1', 'fd00::1', '--for', '1h', '--json', '--directory', directory]
  expect(await terminal.run(words)).toBe(0)
  const { certificates } = JSON.parse(terminal.out.join(''))
  expect(certificates.map(({ hosts }: { hosts: string[] }) => hosts)).toEqual([['10.0.0.1'], ['fd00::1'], []])
  const node = certificateIn('fd00--1.pem')
  expect([node.verify(authority.publicKey), node.checkIP('fd00::1')]).toEqual([true, 'fd00::1'])
  expect(Date.parse(node.validTo) - Date.now()).toBeLessThan(3_600_000)
})

test('`troupe certificates` refuses a host with a port, and writes nothing', async () => {
  const terminal = new FakeTerminal()
  expect(await terminal.run(['certificates', 'n1:7400', '--directory', join(directory, 'new')])).toBe(2)
  expect(terminal.errors.join('')).toContain("HOST must be a host name or an IP address without a port, got 'n1:7400'")
  expect(() => statSync(join(directory, 'new'))).toThrow('ENOENT')
})

testRuns(
  'OpenSSL reads each certificate of `troupe certificates` with the intended content, even if it ends after the year 2049',
  50,
  async (numRuns) => {
    const authority = makeAuthority('ours', { from: new Date(0), until: new Date(1e14) })
    const signer = new X509Certificate(authority.certificate)
    const date = fc.date({ min: new Date(0), max: new Date('2300-01-01'), noInvalidDate: true })
    await fc.assert(
      fc.property(fc.ipV6(), fc.domain(), date, date, (address, host, from, until) => {
        const hosts = [new URL(`http://[${address}]`).hostname.slice(1, -1), host]
        const { certificate } = issueCertificate(authority, { name: host, hosts, isForNodes: true, from, until })
        const read = new X509Certificate(certificate)
        expect(read.verify(signer.publicKey)).toBe(true)
        expect([read.checkIP(address), read.checkHost(host)]).not.toContain(undefined)
        const seconds = (time: number): number => Math.floor(time / 1000)
        expect(seconds(Date.parse(read.validFrom))).toBe(seconds(from.getTime()))
        expect(seconds(Date.parse(read.validTo))).toBe(seconds(until.getTime()))
      }),
      { numRuns },
    )
  },
)

test('every command that connects to a cluster accepts the options for certificates and secrets', () => {
  const lacking = COMMANDS.filter(({ flags }) => 'connect' in flags && !('tls-certificate' in flags))
  expect(lacking.map(({ name }) => name)).toEqual([])
})
