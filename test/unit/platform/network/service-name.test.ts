import dns, { type LookupAddress } from 'node:dns'
import { syncBuiltinESMExports } from 'node:module'
import { afterEach, expect, test, vi } from 'vitest'
import { CredentialFiles } from '../../../../src/platform/network/credentials.ts'
import { CertificateFolder } from './certificate-files.ts'
import { cleanUp, cleanups, startNode, until } from './nodes.ts'

afterEach(() => {
  cleanUp()
  vi.restoreAllMocks()
  syncBuiltinESMExports()
})

const HERE: LookupAddress = { address: '127.0.0.1', family: 4 }
const BOTH = [HERE, { address: '::ffff:127.0.0.1', family: 6 }]
const byName = (address: string) => address.replace(HERE.address, 'service.test')

/** Replaces the name server. A connection to a name finds `forSockets`. Without addresses, the name does not exist. */
function serveNames(found: Record<'forSockets' | 'forLookups', readonly LookupAddress[]>): void {
  const answer = async (addresses: readonly LookupAddress[]) => {
    if (addresses.length > 0) return addresses
    throw Object.assign(new Error('no such name'), { code: 'ENOTFOUND' })
  }
  const forSocket = (_host: string, _options: object, done: (error: unknown, addresses?: unknown) => void) =>
    void answer(found.forSockets).then((addresses) => done(null, addresses), done)
  vi.spyOn(dns, 'lookup').mockImplementation(forSocket as never)
  vi.spyOn(dns.promises, 'lookup').mockImplementation(() => answer(found.forLookups) as never)
  syncBuiltinESMExports()
}

test.each([
  ['accepts', 'service.test', '+b@1'],
  ['refuses', 'other.test', "neither for 'service.test' nor for 'b'"],
])('a node that dials the addresses behind service.test %s a certificate for %s', async (_, host, outcome) => {
  const folder = new CertificateFolder()
  const files = { ...folder.write('node', { hosts: [host] }), secret: undefined, secretFile: undefined }
  const credentials = await CredentialFiles.load(files, { add: () => {} })
  cleanups.push(
    () => credentials.close(),
    () => folder.remove(),
  )
  const [a, b] = [await startNode('a', { credentials }), await startNode('b', { credentials })]
  serveNames({ forSockets: [], forLookups: BOTH })
  a.network.dial([byName(b.address)])
  await until(() => expect([...a.log, ...a.refusals].join()).toContain(outcome))
})

test('a name at which a node answers counts as unanswered while its lookup fails, until that node is gone', async () => {
  const [a, b] = [await startNode('a'), await startNode('b')]
  serveNames({ forSockets: [HERE], forLookups: [] })
  a.network.dial([byName(b.address)])
  await until(() => expect(a.log).toEqual(['+b@1']))
  expect(a.network.unanswered).toEqual([byName(b.address)])
  b.network.close()
  await until(() => expect(a.network.unanswered).toEqual([]))
})

test('a node repeats a failed lookup as soon as another one answers at the name', async () => {
  const [a, b] = [await startNode('a'), await startNode('b')]
  serveNames({ forSockets: [HERE], forLookups: [HERE] })
  vi.mocked(dns.promises.lookup).mockRejectedValueOnce(new Error('the name server is away'))
  a.network.dial([byName(b.address)])
  await until(() => expect(a.log).toEqual(['+b@1']))
  expect(dns.promises.lookup).toHaveResolved()
  expect(a.network.unanswered).toEqual([])
})

test.each(['at once', 'one after the other'])(
  'a node that dials two addresses of a peer %s connects once',
  async (order) => {
    const [a, b] = [await startNode('a', { start: 1 }), await startNode('b', { start: 2 })]
    serveNames({ forSockets: [HERE], forLookups: [HERE] })
    a.network.dial([b.address])
    const meeting = () => until(() => expect(a.log).toEqual(['+b@1']))
    if (order !== 'at once') await meeting()
    a.network.dial([b.address, byName(b.address)])
    await until(() => expect(a.network.unanswered).toEqual([]))
    expect([a.log, b.log, a.refusals]).toEqual([['+b@1'], ['+a@1'], []])
  },
)
