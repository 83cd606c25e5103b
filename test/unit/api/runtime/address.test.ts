import { describe, expect, test } from 'vitest'
import { formatAddress, isLoopback, parseAddress } from '../../../../src/api/runtime/address.ts'

describe('parseAddress', () => {
  test.each([
    ['127.0.0.1:7400', '127.0.0.1', 7400],
    ['[::1]:7400', '::1', 7400],
    ['[2001:DB8:0:0:0:0:0:1]:65535', '2001:db8::1', 65_535],
    ['localhost:1', 'localhost', 1],
    ['node-0.troupe.default.svc.cluster.local:7400', 'node-0.troupe.default.svc.cluster.local', 7400],
    ['my_service:7400', 'my_service', 7400],
  ])('`parseAddress` reads an address such as %s', (text, host, port) => {
    expect(parseAddress(text)).toEqual({ host, port })
  })

  test.each([
    '',
    'localhost',
    ':7400',
    'localhost:',
    'localhost:port',
    'localhost:65536',
    'localhost:0',
    'localhost:-1',
    'localhost:7400 ',
    ' localhost:7400',
    'http://localhost:7400',
    'localhost:7400/path',
    '::1:7400',
    '[::1]',
    '[::1:7400',
    '[]:7400',
    '[:::1]:7400',
    '[1:2:3:4:5:6:7:8:9]:7400',
    '[fe80::1%eth0]:7400',
    '[127.0.0.1]:7400',
    '256.0.0.1:7400',
    '1.2.3:7400',
    '1.2.3.4.5:7400',
    '01.2.3.4:7400',
    'a..b:7400',
    '-a:7400',
    `${'a'.repeat(64)}:7400`,
    `${'a.'.repeat(130)}b:7400`,
  ])('%j is refused as an address, and the error says what is expected', (text) => {
    expect(() => parseAddress(text)).toThrow(
      expect.objectContaining({ code: 'ADDRESS_INVALID', details: { address: text } }),
    )
  })

  test('port 0 is accepted only where the system may choose a free port for the address', () => {
    expect(parseAddress('127.0.0.1:0', true)).toEqual({ host: '127.0.0.1', port: 0 })
  })
})

test('`parseAddress` returns the address from which `formatAddress` has made a text', () => {
  for (const text of ['127.0.0.1:7400', '[::1]:7400', 'a.b:1']) expect(formatAddress(parseAddress(text))).toBe(text)
})

test('only 127.0.0.0/8, ::1 and localhost count as loopback addresses', () => {
  const loopback = ['127.0.0.1:1', '127.9.9.9:1', '[::1]:1', '[0:0:0:0:0:0:0:1]:1', 'localhost:1']
  const reachable = ['0.0.0.0:1', '[::]:1', '10.0.0.1:1', '127.example.com:1', 'host:1', '[::ffff:127.0.0.1]:1']
  expect(loopback.map((text) => isLoopback(parseAddress(text)))).toEqual(loopback.map(() => true))
  expect(reachable.map((text) => isLoopback(parseAddress(text)))).toEqual(reachable.map(() => false))
})
