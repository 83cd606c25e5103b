import { expect, test } from 'vitest'
import { parseOptions } from '../../../../../src/api/runtime/options.ts'
import { required } from '../../../../../src/base/assert.ts'
import { unsupported } from '../../../../../src/contract/middleware/lacking.ts'
import { memoryDriver } from '../../../../../src/entry/testing/memory.ts'
import { childEnvironment } from '../../../../../src/tool/cli/client/client-command.ts'
import { engineOptions } from '../../../../../src/tool/cli/client/engines.ts'
import { parseCommandLine } from '../../../../../src/tool/cli/line/command-line.ts'
import { findCommand } from '../../../../../src/tool/cli/line/find-command.ts'
import { COMMANDS } from '../../../../../src/tool/cli/run.ts'
import { FakeTerminal } from '../fake-terminal.ts'

const ADDRESS = 'postgres://app:hunter2@127.0.0.1/shop'

function terminalWith(environment: Readonly<Record<string, string>>): FakeTerminal {
  const terminal = new FakeTerminal()
  Object.assign(terminal.environment, environment)
  return terminal
}

test.for(['members', 'leave n1', 'where k', 'backup file', 'log', 'traces', 'drill split n1', 'plan'])(
  '`troupe %s` says that it needs nodes',
  async (line) => {
    const terminal = terminalWith({ TROUPE_ENGINE: ADDRESS })
    expect(await terminal.run(line)).toBe(1)
    expect(terminal.errors.join()).toMatch(/UNSUPPORTED: .* needs a cluster of Troupe's nodes, and TROUPE_ENGINE names/)
  },
)

test.for([
  [`queues --engine ${ADDRESS} --connect 127.0.0.1:1`, '--engine and --connect both name the place of all data'],
  [`queues --engine ${ADDRESS} --engine ${ADDRESS}`, 'two engines are named for all data'],
  [`queues --engine topic=${ADDRESS}`, "did you mean 'topics'"],
  [`queues --engine ${ADDRESS} --tls-key key.pem`, "--tls-key is for Troupe's nodes"],
  [`queues ${ADDRESS}`, "'postgres://…@127.0.0.1/shop' is one too many"],
  ['redis://cache?password=hunter2 --json', 'there is no command'],
] as const)('`troupe %s` is refused without the password', async ([line, text]) => {
  const terminal = new FakeTerminal()
  expect(await terminal.run(line)).toBe(2)
  expect(terminal.errors.join()).toContain(text)
  expect(terminal.errors.join()).not.toContain('hunter2')
})

test('--connect takes precedence over TROUPE_ENGINE, and both variables together are refused', async () => {
  const terminal = terminalWith({ TROUPE_ENGINE: ADDRESS, TROUPE_CONNECT: '127.0.0.1:2' })
  expect(await terminal.run('queues --connect 127.0.0.1:1')).toBe(0)
  expect(terminal.connectedTo).toEqual(['127.0.0.1:1'])
  expect(await terminal.run('queues')).toBe(2)
})

test('a command ignores a TROUPE_ENGINE that names the thread of a node', async () => {
  const terminal = terminalWith({ TROUPE_ENGINE: 'inline', TROUPE_CONNECT: '127.0.0.1:2' })
  expect(await terminal.run('queues')).toBe(0)
  expect(terminal.connectedTo).toEqual(['127.0.0.1:2'])
})

test('a program that a command runs gets the engine of that command, and not the other variable', () => {
  const terminal = terminalWith({ TROUPE_ENGINE: 'redis://cache', TROUPE_CONNECT: '127.0.0.1:2' })
  const inherited = (flag: string, value: string): object => {
    const { command, rest } = findCommand(COMMANDS, ['lock', 'nightly', flag, value])
    return childEnvironment(parseCommandLine(command, rest), terminal)
  }
  expect(inherited('--engine', ADDRESS)).toEqual({ TROUPE_ENGINE: ADDRESS })
  expect(inherited('--connect', '127.0.0.1:1')).toEqual({ TROUPE_CONNECT: '127.0.0.1:1' })
})

test('`topic publish` succeeds on an engine that does not tell the offset', async () => {
  const driver = memoryDriver()
  const topics = required(driver.topics, 'the topics of the memory driver')
  const publish = topics.publish.bind(topics)
  topics.publish = async (...args) =>
    Object.defineProperty({ ...(await publish(...args)) }, 'offset', {
      get: () => unsupported('memory', 'topics.offsets'),
    })
  const terminal = new FakeTerminal({ driver })
  expect(await terminal.run('topic publish orders one')).toBe(0)
  expect(terminal.out.join()).toContain('offset unknown')
})

test('only a command that adds data relays an outbox', async () => {
  const engines = { words: [], main: 'etcd://127.0.0.1:1', kinds: new Map(), hasNodes: false }
  expect(await engineOptions(engines, 'queues')).toMatchObject({ driver: { getsRelayed: false } })
  expect(await engineOptions(engines, 'transaction')).toMatchObject({ driver: { getsRelayed: true } })
})

test('`open` refuses an address in TROUPE_ENGINE, unless the code names the place of its data', () => {
  const environment = { TROUPE_ENGINE: ADDRESS }
  expect(() => parseOptions({}, environment)).toThrow(/^TROUPE_ENGINE has the address of an engine[^@]*$/)
  expect(parseOptions({ dataDir: './data' }, environment)).toMatchObject({ engine: 'thread' })
})

test('the HTTP server of a program with a driver needs a secret for an address that others can reach', () => {
  const options = { driver: memoryDriver(), http: '0.0.0.0:7480' }
  expect(() => parseOptions(options)).toThrow(expect.objectContaining({ code: 'INSECURE' }))
  const environment = { TROUPE_SECRET: 's'.repeat(32), TROUPE_DATA_DIR: './data' }
  expect(parseOptions(options, environment)).toMatchObject({ hasEngine: false, dataDir: undefined })
})

test('the option `http` starts a node beside `drivers`, and none beside `driver`', () => {
  const driver = memoryDriver()
  const [some, http] = [{ maps: driver, queues: driver, locks: driver }, '127.0.0.1:7480']
  expect(parseOptions({ drivers: some, http }).hasEngine).toBe(true)
  expect(parseOptions({ drivers: { ...some, topics: driver }, http }, { TROUPE_NAMESPACE: 'shop' })).toMatchObject({
    hasEngine: true,
    namespace: 'shop',
  })
  expect(parseOptions({ driver, drivers: some, http }).hasEngine).toBe(false)
})
