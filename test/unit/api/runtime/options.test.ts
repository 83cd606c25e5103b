import { describe, expect, test } from 'vitest'
import { OPTIONS } from '../../../../src/api/runtime/option-table.ts'
import type { Environment, OpenOptions } from '../../../../src/api/runtime/options.ts'
import { parseOptions } from '../../../../src/api/runtime/options.ts'
import { memoryDriver } from '../../../../src/testing/memory/memory.ts'

const SECRET = 's'.repeat(32)

function refusal(options: object, environment: Environment = {}): { code: string; message: string } {
  try {
    parseOptions(options as OpenOptions, environment)
  } catch (error) {
    return error as { code: string; message: string }
  }
  return expect.unreachable(`${JSON.stringify(options)} was accepted`)
}

describe('parseOptions', () => {
  test('the memory limit of a node is given as a size with a unit, or as a number of megabytes', () => {
    expect(parseOptions({ memory: '4 GB' }, {}).memory).toBe(4096)
    expect(parseOptions({}, { TROUPE_MEMORY: '512MB' }).memory).toBe(512)
  })

  test('without options, open starts one node in memory that opens no port', () => {
    expect(parseOptions()).toMatchObject({
      dataDir: undefined,
      listen: undefined,
      join: [],
      connect: [],
      durability: 'memory',
      shards: 16,
      engine: 'thread',
    })
  })

  test('with a data directory, writes are on disk by default', () => {
    expect(parseOptions({ dataDir: './data' }).durability).toBe('disk')
    expect(parseOptions({ dataDir: './data', durability: 'os' }).durability).toBe('os')
  })

  test('the same program can be each of three members of a cluster, with environment variables as the only difference', () => {
    const join = 'TROUPE_JOIN'
    const members = '127.0.0.1:7401, 127.0.0.1:7402,127.0.0.1:7403'
    const settings = [7401, 7402, 7403].map((port) =>
      parseOptions({}, { [join]: members, TROUPE_LISTEN: `127.0.0.1:${port}`, TROUPE_DATA_DIR: `/data/${port}` }),
    )
    expect(settings.map(({ listen }) => listen?.port)).toEqual([7401, 7402, 7403])
    expect(settings.map(({ durability }) => durability)).toEqual(['disk', 'disk', 'disk'])
    for (const { join: addresses } of settings) expect(addresses.map(({ port }) => port)).toEqual([7401, 7402, 7403])
  })

  test('blanks around the value of a variable, and a comma at the end of a list, are ignored', () => {
    const variables = { TROUPE_LISTEN: '127.0.0.1:7400\r', TROUPE_JOIN: '127.0.0.1:7400, \r', TROUPE_SHARDS: ' 32 ' }
    expect(parseOptions({}, variables)).toMatchObject({ shards: 32, join: [{ host: '127.0.0.1', port: 7400 }] })
  })

  test('a variable whose bytes were not UTF-8 is refused', () => {
    expect(() => parseOptions({}, { TROUPE_DATA_DIR: '/srv/caf\ufffd' })).toThrow(
      '`TROUPE_DATA_DIR` must be a text in UTF-8',
    )
  })

  test('an option in the code takes precedence over its environment variable', () => {
    const environment = { TROUPE_SHARDS: '4', TROUPE_DATA_DIR: '/data' }
    expect(parseOptions({ shards: 8 }, environment)).toMatchObject({ shards: 8, dataDir: '/data' })
  })

  test('a secret in the code replaces a secret in the environment, even if one of them is given as a file', () => {
    const text = { secret: SECRET, secretFile: undefined }
    const file = { secret: undefined, secretFile: '/secret' }
    expect(parseOptions({ secret: SECRET }, { TROUPE_SECRET_FILE: '/secret' })).toMatchObject(text)
    expect(parseOptions({ secretFile: '/secret' }, { TROUPE_SECRET: SECRET })).toMatchObject(file)
  })

  test('a node with certificates needs no secret to serve other machines, but its HTTP server does', () => {
    const files = { tlsCertificate: '/n1.pem', tlsKey: '/n1-key.pem', tlsAuthority: '/authority.pem' }
    expect(parseOptions({ listen: '0.0.0.0:7400', ...files })).toMatchObject(files)
    expect(refusal({ http: '0.0.0.0:7480', ...files }).code).toBe('INSECURE')
    expect(parseOptions({ http: '0.0.0.0:7480', secretFile: '/secret' })).toMatchObject({ secretFile: '/secret' })
  })

  test('the variables that Kubernetes sets for a service named troupe are ignored', () => {
    const address = 'tcp://10.0.0.7:7400'
    const service = (name: string): Environment => ({
      [`${name}_SERVICE_HOST`]: '10.0.0.7',
      [`${name}_SERVICE_PORT`]: '7400',
      [`${name}_SERVICE_PORT_PEERS`]: '7400',
      [`${name}_PORT`]: address,
      [`${name}_PORT_7400_TCP`]: address,
      [`${name}_PORT_7400_TCP_PROTO`]: 'tcp',
      [`${name}_PORT_7400_TCP_PORT`]: '7400',
      [`${name}_PORT_7400_TCP_ADDR`]: '10.0.0.7',
    })
    expect(parseOptions({}, { ...service('TROUPE'), ...service('TROUPE_LISTEN') })).toEqual(parseOptions())
    expect(refusal({}, { TROUPE_PORT: '7400' }).message).toContain("'TROUPE_PORT'")
  })

  test('a node ignores the variables of clients, and a client those of nodes', () => {
    const environment = {
      TROUPE_CONNECT: '127.0.0.1:7401',
      TROUPE_DATA_DIR: '/data',
      TROUPE_CLUSTER: 'east',
      TROUPE_HTTP: '127.0.0.1:7480',
    }
    expect(parseOptions({ listen: '127.0.0.1:7401' }, environment)).toMatchObject({ connect: [], dataDir: '/data' })
    const client = parseOptions({ connect: ['127.0.0.1:7402'] }, environment)
    expect(client).toMatchObject({ connect: [{ port: 7402 }], dataDir: undefined, cluster: 'east', http: undefined })
    expect(refusal({}, environment).message).toContain('`dataDir` (or TROUPE_DATA_DIR)')
  })

  test('Troupe reads the variable of every option, and ignores empty variables and those that do not begin with TROUPE_', () => {
    const environment = {
      TROUPE_DATA_DIR: '/data',
      TROUPE_LISTEN: '0.0.0.0:7400',
      TROUPE_ADVERTISE: '10.0.0.1:7400',
      TROUPE_JOIN: '10.0.0.1:7400,10.0.0.2:7400,10.0.0.3:7400',
      TROUPE_FOUNDERS: '3',
      TROUPE_CONNECT: '',
      TROUPE_NODE: 'n1',
      TROUPE_ZONE: 'us-east-1a',
      TROUPE_LEADER_ZONE: 'us-east-1b',
      TROUPE_CLUSTER: 'east',
      TROUPE_NAMESPACE: 'shop',
      TROUPE_SECRET: '',
      TROUPE_SECRET_FILE: '/secret',
      TROUPE_TLS_CERTIFICATE: '/n1.pem',
      TROUPE_TLS_KEY: '/n1-key.pem',
      TROUPE_TLS_AUTHORITY: '/authority.pem',
      TROUPE_DURABILITY: 'os',
      TROUPE_SHARDS: '4',
      TROUPE_COPIES: '5',
      TROUPE_ROLES: 'automatic',
      TROUPE_REJOIN: 'automatic',
      TROUPE_ACTIVATION: 'manual',
      TROUPE_BALANCING: 'manual',
      TROUPE_BACKUP: '/backups',
      TROUPE_READS: 'lease',
      TROUPE_TAKE_OVER_AFTER: '600000',
      TROUPE_WAIT_FOR_CLUSTER: '90000',
      TROUPE_ENGINE: 'inline',
      TROUPE_ELECTION_TIMEOUT: '600',
      TROUPE_HEARTBEAT_INTERVAL: '25.5',
      TROUPE_MEMORY: '512 MB',
      TROUPE_HTTP: '127.0.0.1:0',
      TROUPE_HTTP_HOSTS: 'Ops.example.org,troupe',
      TROUPE_OTLP: 'https://otlp.example.org/otlp/',
      TROUPE_ZIPKIN: 'http://localhost:9411/api/v2/spans',
      TROUPE_LOG_LEVEL: 'warn,disk=debug',
      TROUPE_LOG_FORMAT: 'json',
      TROUPE_LOG_ERRORS: 'shown',
      TROUPES: 'of others',
      PATH: '/bin',
    }
    const variables = Object.values(OPTIONS).flatMap(({ variable }) => variable ?? [])
    expect(Object.keys(environment)).toEqual(expect.arrayContaining(variables))
    expect(parseOptions({}, environment)).toEqual({
      dataDir: '/data',
      listen: { host: '0.0.0.0', port: 7400 },
      advertise: { host: '10.0.0.1', port: 7400 },
      join: [
        { host: '10.0.0.1', port: 7400 },
        { host: '10.0.0.2', port: 7400 },
        { host: '10.0.0.3', port: 7400 },
      ],
      founders: 3,
      connect: [],
      node: 'n1',
      zone: 'us-east-1a',
      leaderZone: 'us-east-1b',
      cluster: 'east',
      namespace: 'shop',
      secret: undefined,
      secretFile: '/secret',
      tlsCertificate: '/n1.pem',
      tlsKey: '/n1-key.pem',
      tlsAuthority: '/authority.pem',
      durability: 'os',
      shards: 4,
      copies: 5,
      takeOverAfter: 600_000,
      roles: 'automatic',
      backup: expect.objectContaining({ target: '/backups' }),
      waitForCluster: 90_000,
      rejoin: 'automatic',
      activation: 'manual',
      balancing: 'manual',
      reads: 'lease',
      engine: 'inline',
      electionTimeout: 600,
      heartbeatInterval: 25.5,
      memory: 512,
      http: { host: '127.0.0.1', port: 0 },
      httpHosts: ['ops.example.org', 'troupe'],
      otlp: 'https://otlp.example.org/otlp',
      zipkin: 'http://localhost:9411',
      logLevel: { '': 'warn', disk: 'debug' },
      logFormat: 'json',
      logErrors: 'shown',
      logger: undefined,
      entities: [],
      workflows: [],
      driver: undefined,
      drivers: undefined,
      hasEngine: true,
      choosesMemory: false,
    })
  })

  test('a logger needs a method for each level', () => {
    const logger = { debug() {}, info() {}, warn() {}, error() {} }
    expect(parseOptions({ logger }).logger).toBe(logger)
    expect(refusal({ logger: { info() {} } }).message).toContain('debug, info, warn, error')
    expect(refusal({ logLevel: 'loud' }).message).toContain("'info,disk=debug'")
  })

  test('the driver option ignores the environment and cannot be combined with other options', () => {
    const driver = memoryDriver()
    expect(parseOptions({ driver }, { TROUPE_JOIN: 'nonsense' }).driver).toBe(driver)
    expect(refusal({ driver, dataDir: './data' })).toMatchObject({ code: 'INVALID_ARGUMENT' })
    expect(refusal({ driver: {} }).message).toContain('`driver` must be a driver')
  })

  test('`open` refuses a driver in which a method of a supported facet is missing', () => {
    const close = async () => {}
    const queues = { send: async () => {} }
    expect(refusal({ driver: { name: 'sqs', queues, close } })).toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: expect.stringContaining('`driver.queues.consume` must be a function, got undefined: add it'),
    })
  })

  test('a client refuses the options of a node', () => {
    const client = { connect: ['10.0.0.1:7400'], secret: SECRET, cluster: 'east' }
    expect(parseOptions(client).connect).toEqual([{ host: '10.0.0.1', port: 7400 }])
    expect(refusal({ ...client, dataDir: './data' }).message).toContain('`dataDir` (or TROUPE_DATA_DIR)')
    const variables = { TROUPE_CONNECT: '10.0.0.1:7400', TROUPE_JOIN: '10.0.0.1:7400' }
    expect(refusal({}, variables).message).toContain('`join` (or TROUPE_JOIN)')
  })
})

describe('the error for a wrong option names the option or the environment variable, and the remedy', () => {
  test.each<[object, Environment, string, string]>([
    [{ dataDri: './data' }, {}, 'INVALID_ARGUMENT', "did you mean 'dataDir'?"],
    [{}, { TROUPE_DATADIR: './data' }, 'INVALID_ARGUMENT', "did you mean 'TROUPE_DATA_DIR'?"],
    [
      {},
      { TROUPE_SHARDS: 'many' },
      'INVALID_ARGUMENT',
      "`TROUPE_SHARDS` must be an integer from 1 to 1024, got 'many'",
    ],
    [{}, { TROUPE_SHARDS: '0x10' }, 'INVALID_ARGUMENT', 'TROUPE_SHARDS'],
    [{ shards: '16' }, {}, 'INVALID_ARGUMENT', "`shards` must be an integer from 1 to 1024, got '16'"],
    [{ shards: 1.5 }, {}, 'INVALID_ARGUMENT', 'from 1 to 1024, got 1.5'],
    [{ shards: 0 }, {}, 'INVALID_ARGUMENT', 'from 1 to 1024, got 0'],
    [{ dataDir: '' }, {}, 'INVALID_ARGUMENT', "`dataDir` must be a string of at least 1 character, got ''"],
    [{ dataDir: 7 }, {}, 'INVALID_ARGUMENT', 'got 7'],
    [{ join: '10.0.0.1:7400' }, {}, 'INVALID_ARGUMENT', "`join` must be an array of at least one 'host:port'"],
    [{ join: [] }, {}, 'INVALID_ARGUMENT', 'got an empty array'],
    [{ join: ['10.0.0.1'] }, {}, 'ADDRESS_INVALID', "must have the form 'host:port', such as '10.0.0.1:7400'"],
    [{ join: ['127.0.0.1:0'] }, {}, 'ADDRESS_INVALID', 'a port from 1 to 65535'],
    [
      { join: ['127.0.0.1:7400', '127.0.0.1:7400'] },
      {},
      'INVALID_ARGUMENT',
      'must name each address once, got 127.0.0.1:7400 twice',
    ],
    [{ join: ['127.0.0.1:7400', '127.0.0.1:7401'] }, {}, 'INVALID_ARGUMENT', 'must name 1 node, or at least 3, got 2'],
    [
      { join: ['10.0.0.1:7400'], listen: '0.0.0.0:7400', secret: 'x'.repeat(32) },
      {},
      'INVALID_ARGUMENT',
      'others cannot reach this node at 0.0.0.0:7400',
    ],
    [{ listen: '0.0.0.0:7400' }, {}, 'INSECURE', 'other machines can reach 0.0.0.0:7400'],
    [{ listen: '127.0.0.1:7400', advertise: 'host:7400' }, {}, 'INSECURE', 'host:7400'],
    [{ http: '0.0.0.0:7480' }, {}, 'INSECURE', 'other machines can reach 0.0.0.0:7480'],
    [{ secret: SECRET, secretFile: '/secret' }, {}, 'INVALID_ARGUMENT', 'cannot be combined'],
    [{ tlsCertificate: '/n1.pem' }, {}, 'INVALID_ARGUMENT', 'set `tlsKey` and `tlsAuthority` too'],
    [{ advertise: '127.0.0.1:7400' }, {}, 'INVALID_ARGUMENT', 'set `listen` too'],
    [{ durability: 'disk' }, {}, 'INVALID_ARGUMENT', "must be 'memory' without `dataDir`, got 'disk'"],
    [{ durability: 'tape' }, {}, 'INVALID_ARGUMENT', "must be 'disk', 'os' or 'memory', got 'tape'"],
    [{ node: 'a b' }, {}, 'INVALID_ARGUMENT', '`node` must be 1 to 64 characters'],
    [{ memory: '64 MB' }, {}, 'INVALID_ARGUMENT', "from '128 MB', such as '512 MB', got '64 MB'"],
    [{}, { TROUPE_MEMORY: '512' }, 'INVALID_ARGUMENT', 'TROUPE_MEMORY'],
    [
      { heartbeatInterval: 500 },
      {},
      'INVALID_ARGUMENT',
      'must be at most a third of `electionTimeout` (1000 ms), got 500',
    ],
    [{ electionTimeout: Number.NaN }, {}, 'INVALID_ARGUMENT', '`electionTimeout` must be a duration from 100ms to 1m'],
  ])('%j %j: %s', (options, environment, code, part) => {
    expect(refusal(options, environment)).toMatchObject({ code, message: expect.stringContaining(part) })
  })

  test('an error about the secret does not show it', () => {
    const { message } = refusal({}, { TROUPE_SECRET: 'hunter2' })
    expect(message).toBe('`TROUPE_SECRET` must be a string of at least 32 bytes, got 7 bytes')
  })
})
