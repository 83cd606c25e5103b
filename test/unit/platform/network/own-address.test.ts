import { expect, test } from 'vitest'
import { parseOptions } from '../../../../src/api/runtime/options.ts'
import { advertisedAddress } from '../../../../src/platform/network/own-address.ts'

const SHARED = { roles: 'automatic', listen: '0.0.0.0:7400', join: ['shop:7400'], secret: 's'.repeat(32) } as const

const machine =
  (...hosts: string[]) =>
  () => ({
    all: ['127.0.0.1', '169.254.1.2', ...hosts].map((address, at) => ({
      address,
      internal: at === 0,
      family: 'IPv4' as const,
      netmask: '',
      mac: '',
      cidr: null,
    })),
  })

test('replicas with the same settings each advertise the address of their machine, and three found a cluster', () => {
  const settings = parseOptions(SHARED)
  expect(advertisedAddress(settings, machine('10.0.0.7'))).toEqual({ host: '10.0.0.7', port: 7400 })
  expect(settings.founders).toBe(3)
})

test('a replica on a machine with several addresses or none asks for `advertise`', () => {
  const several = machine('10.0.0.7', '172.17.0.1')
  expect(() => advertisedAddress(parseOptions(SHARED), several)).toThrow('has 10.0.0.7, 172.17.0.1: set `advertise`')
  expect(() => advertisedAddress(parseOptions(SHARED), machine())).toThrow('has none: set `advertise`')
  expect(advertisedAddress(parseOptions({ ...SHARED, advertise: 'a:1' }), several)).toEqual({ host: 'a', port: 1 })
})
