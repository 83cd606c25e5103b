/** Turns the options of `open` and the environment variables into checked settings. */

import { badArgument, defined, invalidArgument, refuseUnknownOptions, unknownName } from '../../base/argument.ts'
import type { Duration } from '../../base/duration.ts'
import { TroupeError } from '../../base/error.ts'
import { MEMBERS_LIMIT } from '../../base/limit.ts'
import type { FacetDriver } from '../../contract/contract.ts'
import { type Drivers, withRest } from '../../contract/middleware/drivers.ts'
import type { Logger } from '../../telemetry/log/logger.ts'
import type { EntityDefinition } from '../entity/definition/entity.ts'
import type { Around } from '../message/around.ts'
import type { WorkflowDefinition } from '../workflow/definition/workflow.ts'
import { formatAddress, isLoopback, isWildcard, parseAddress } from './address.ts'
import {
  DEFAULTS,
  type Defaults,
  type Durability,
  type EngineMode,
  type LogFormat,
  OPTIONS,
  type OptionName,
  type OptionValues,
  type ReadProof,
  type Trigger,
} from './option-table.ts'

/**
 * Options of `open`. The reference page `options.md` describes each of them with its environment variable, its limits and
 * its consequences.
 */
export interface OpenOptions extends LogOptions {
  /** The directory for the node's data. Default: none, the data is only in memory, which production refuses. */
  readonly dataDir?: string
  /**
   * The address `host:port` on which this node serves other nodes and clients. Default: none, or with `join`
   * 127.0.0.1:7400.
   */
  readonly listen?: string
  /** The address `host:port` under which others reach this node. Default: the `listen` address. */
  readonly advertise?: string
  /**
   * The addresses `host:port` of some members. If this node's own address is among them, the named nodes found a
   * cluster together. Otherwise this node joins the cluster of the others.
   */
  readonly join?: readonly string[]
  /**
   * How many new nodes create a cluster together, if `join` names a service behind which they are. Default: as many as
   * `join` names.
   */
  readonly founders?: number
  /** The addresses `host:port` of some nodes. The process is then a client of their cluster, and starts no node. */
  readonly connect?: readonly string[]
  /**
   * How long `open` waits until the cluster takes writes. It may be `Infinity`. Its error then names the missing nodes. It
   * also waits while `troupe migrate` fills the engine. Default 0: `open` does not wait.
   */
  readonly waitForCluster?: Duration
  /**
   * The name of the node, 1 to 64 characters of `A–Z a–z 0–9 . _ -`. Default: a random name, which is kept in
   * `dataDir`.
   */
  readonly node?: string
  /**
   * The zone of this node, such as its availability zone or rack. The replicas of a shard go to different zones. Default:
   * none.
   */
  readonly zone?: string
  /** The zone whose nodes lead all shards, while they are ready and not slow. Set it on all nodes. Default: any zone. */
  readonly leaderZone?: string
  /** The name of the cluster, in the form of `node`. Nodes of clusters with different names refuse each other. */
  readonly cluster?: string
  /**
   * The namespace of this application: 1 to 64 characters of `A–Z a–z 0–9 . _ -`. Applications with different
   * namespaces can use the same names for everything. With `'*'`, lists show all namespaces. Default: none.
   */
  readonly namespace?: string
  /**
   * A text of at least 32 bytes that every node and client of the cluster must know. It is never sent, and encrypts
   * their connections with TLS.
   */
  readonly secret?: string
  /**
   * The file with the secret, instead of `secret`. It is read again when it changes. A second line may have the former
   * secret, which is accepted too.
   */
  readonly secretFile?: string
  /**
   * The file with the certificate of this process, in the format PEM. All connections then use TLS, and both sides need
   * a certificate. The three files are read again when they change. Default: none.
   */
  readonly tlsCertificate?: string
  /** The file with the private key of `tlsCertificate`. */
  readonly tlsKey?: string
  /** The file with the authorities whose certificates this process accepts. */
  readonly tlsAuthority?: string
  /**
   * Where an acknowledged write is, on a majority of the replicas. Default `'disk'` with `dataDir`, otherwise
   * `'memory'`, which a program in production must set itself.
   */
  readonly durability?: Durability
  /** The number of shards, 1 to 1,024, which is fixed when the cluster is created. Default 16. */
  readonly shards?: number
  /**
   * How many nodes keep a copy of each shard, 3 or 5. The highest number that a node asks for holds for the whole
   * cluster. Default 3.
   */
  readonly copies?: number
  /**
   * Whether each node keeps a share of the data, or the cluster chooses some nodes and replaces them by itself. Default
   * `'manual'`.
   */
  readonly roles?: Trigger
  /**
   * How long a node may stay away before the others take over its copies of the data. Default: 30 s with automatic
   * `roles`; otherwise five minutes after an orderly stop, and for ever after a crash.
   */
  readonly takeOverAfter?: Duration
  /**
   * Whether a member that returns with an empty data directory joins again by itself, or only after `troupe replace`.
   * Default `'manual'`.
   */
  readonly rejoin?: Trigger
  /**
   * Whether an upgraded cluster uses the formats of its new version by itself, or only after `troupe activate`. Default
   * `'automatic'`.
   */
  readonly activation?: Trigger
  /** Whether the cluster splits and merges range shards by itself, or only on request. Default `'automatic'`. */
  readonly balancing?: Trigger
  /**
   * How a leader makes sure that its answer to a read is current: it asks a majority, or it has a lease, which needs
   * clocks that run within 5 % of true speed. Default `'quorum'`.
   */
  readonly reads?: ReadProof
  /** Where the engine runs: in a thread of its own, or on the event loop of the application. Default `'thread'`. */
  readonly engine?: EngineMode
  /** How long a follower hears nothing from its leader before it starts an election. Default `'1s'`. */
  readonly electionTimeout?: Duration
  /** How often a leader repeats unconfirmed messages. Default `'50ms'`. */
  readonly heartbeatInterval?: Duration
  /**
   * How much memory the process of the node may use, such as `'512 MB'`. Beyond that, maps and waiting messages are on
   * its disk. Default: the container's limit, otherwise the memory of the machine.
   */
  readonly memory?: string
  /**
   * The folder or S3 address to which the cluster backs itself up, such as `'s3://bucket/shop?every=1h&retention=7d'`. Further
   * parameters are `restore`, `key`, `recipient`, `endpoint`, `region`, `addressing` and `credentials`.
   * Default: no backups.
   */
  readonly backup?: string
  /** The address `host:port` of the HTTP server with the console, the HTTP API, health checks and metrics. Default: none. */
  readonly http?: string
  /** The names by which browsers reach the HTTP server, for example behind a proxy. Default: none but its addresses. */
  readonly httpHosts?: readonly string[]
  /** The URL of the collector to which traces and metrics go by OTLP/HTTP, such as `http://localhost:4318`. Default: none. */
  readonly otlp?: string
  /** The URL of the Zipkin server to which traces go, such as `http://localhost:9411`. Default: none. */
  readonly zipkin?: string
  /** The entities that this process runs. Others can only call them. Default: none. */
  readonly entities?: readonly EntityDefinition[]
  /** The workflows that this process executes. Others can only start and operate runs. Default: none. */
  readonly workflows?: readonly WorkflowDefinition[]
  /** A function around each handler, step and call of an entity that this process runs. Default: none. */
  readonly around?: Around
  /**
   * Another engine instead of Troupe's own. It can be combined with `drivers`, `namespace`, `entities`, `workflows`,
   * `around`, and the options of the log, the HTTP server and the collectors.
   */
  readonly driver?: FacetDriver
  /**
   * Other engines for some kinds of data. The rest belongs to `driver`, or to Troupe's own engine if an option for a node
   * or a client is set, such as `join`, `connect` or `dataDir`. Otherwise the Troupe has only what `drivers` names.
   */
  readonly drivers?: Drivers
}

/** The options of `open` for its log. */
export interface LogOptions {
  /** Gets the events of this process and its node. Default: they are printed on stderr. */
  readonly logger?: Logger
  /**
   * The least important events that are logged: `'debug'`, `'info'`, `'warn'` or `'error'`; with other levels for some
   * modules: `'info,disk=debug'`. Default `'info'`.
   */
  readonly logLevel?: string
  /** How events are printed if there is no `logger`. Default `'text'`. */
  readonly logFormat?: LogFormat
  /** Whether events contain the messages of errors that your code has thrown. Default `'hidden'`. */
  readonly logErrors?: 'hidden' | 'shown'
}

/** The options of `open` for the HTTP server and the collectors of a program on other engines. */
export type ServerOptions = Pick<OpenOptions, 'http' | 'httpHosts' | 'secret' | 'secretFile' | 'otlp' | 'zipkin'>

/** The option of `open` with a driver whose type tells its facets. */
export interface DriverOptions<Given extends FacetDriver = FacetDriver> extends LogOptions, ServerOptions {
  /** The driver of the engine that keeps the data. */
  readonly driver: Given
  /** How long `open` waits while `troupe migrate` fills the engine. It may be `Infinity`. Default 0. */
  readonly waitForCluster?: Duration
  /** The namespace of this application. */
  readonly namespace?: string
  /** The entities that this process runs. */
  readonly entities?: readonly EntityDefinition[]
  /** The workflows that this process executes. */
  readonly workflows?: readonly WorkflowDefinition[]
  /** A function around each handler, step and call of an entity. */
  readonly around?: Around
}

/** The options of `open` with an engine for each kind of data. */
export interface DriversOptions<Given extends Drivers = Drivers, Rest = FacetDriver | undefined>
  extends LogOptions,
    ServerOptions {
  /** The drivers of several engines, each for its kind of data. */
  readonly drivers: Given
  /** The driver of the engine for everything that `drivers` does not name. */
  readonly driver?: Rest
  /** The entities that this process runs. */
  readonly entities?: readonly EntityDefinition[]
  /** The workflows that this process executes. */
  readonly workflows?: readonly WorkflowDefinition[]
  /** A function around each handler, step and call of an entity. */
  readonly around?: Around
  /** The namespace of this application. */
  readonly namespace?: string
}

/** All options after parsing: complete, checked and consistent. */
export type Settings = {
  readonly [Name in OptionName]: OptionValues[Name] | (Name extends keyof Defaults ? never : undefined)
} & {
  /** False: the Troupe has only what `driver` or `drivers` name. */
  readonly hasEngine: boolean
  /** Whether `durability: 'memory'` was given, and is not just the default without `dataDir`. */
  readonly choosesMemory: boolean
}

export type Environment = Readonly<Record<string, string | undefined>>

const NAMES = Object.keys(OPTIONS) as readonly OptionName[]
const KNOWN: ReadonlySet<string> = new Set(NAMES)
const VARIABLE_PREFIX = 'TROUPE_'
/**
 * Matches variables of Kubernetes, which sets some for each service in every pod. Those of a service named `troupe` or
 * `troupe-…` have our prefix, and are ignored.
 */
const SERVICE_VARIABLE = /_SERVICE_(HOST|PORT(_\w+)?)$|_PORT_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?$/
const SERVICE_ADDRESS = /^(tcp|udp|sctp):\/\//
const DEFAULT_LISTEN = '127.0.0.1:7400'
/** The options that every program can have, whatever engine it uses. */
const PROGRAM_OPTIONS = [
  'waitForCluster',
  'namespace',
  'entities',
  'workflows',
  'around',
  'logger',
  'logLevel',
  'logFormat',
  'logErrors',
] as const
/** The options by which a process proves who it is. */
const CREDENTIAL_OPTIONS = ['secret', 'secretFile', 'tlsCertificate', 'tlsKey', 'tlsAuthority'] as const
/** The options of a client, which starts no node. */
const CLIENT_OPTIONS: ReadonlySet<OptionName> = new Set([
  'connect',
  'cluster',
  ...CREDENTIAL_OPTIONS,
  'http',
  'httpHosts',
  'otlp',
  'zipkin',
  'drivers',
  ...PROGRAM_OPTIONS,
])
/** The variables of a client that the code opens. The HTTP address in the same environment is that of a node. */
const CLIENT_VARIABLES: ReadonlySet<OptionName> = new Set([
  'connect',
  'waitForCluster',
  'cluster',
  'namespace',
  ...CREDENTIAL_OPTIONS,
  'otlp',
  'zipkin',
  'logLevel',
  'logFormat',
  'logErrors',
])
const SERVER_OPTIONS = ['http', 'httpHosts', 'secret', 'secretFile', 'otlp', 'zipkin'] as const
const DRIVER_OPTIONS: ReadonlySet<OptionName> = new Set(['driver', 'drivers', ...PROGRAM_OPTIONS, ...SERVER_OPTIONS])

/**
 * Parses options and environment variables. An option in the code takes precedence over its variable.
 *
 * @throws TroupeError `INVALID_ARGUMENT`, `ADDRESS_INVALID` or `INSECURE`, which names the option or variable
 */
export function parseOptions(
  options: OpenOptions | DriverOptions | DriversOptions = {},
  environment: Environment = {},
): Settings {
  refuseUnknownOptions('open', options, KNOWN)
  const given = readOptions(options)
  if (given.driver !== undefined) refuseBeside('driver', given, DRIVER_OPTIONS)
  if ((given.driver ?? given.drivers) !== undefined && !startsEngine(given)) return withoutEngine(given, environment)
  const complete = { ...ofTheSameRole(readEnvironment(withoutAddress(environment, given)), given), ...given }
  if (complete.connect !== undefined) refuseBeside('connect', complete, CLIENT_OPTIONS)
  const settings = settle(complete)
  checkSettings(settings)
  return settings
}

type Given = Partial<OptionValues>

/** Whether TROUPE_ENGINE names an engine for the `troupe` command, and not the thread of a node. */
export function namesOtherEngine(variable: string | undefined): boolean {
  return !/^\s*(thread|inline)?\s*$/.test(variable ?? '')
}

/**
 * Removes the address in TROUPE_ENGINE. A program that names no place for its data is refused, because it would keep
 * in memory what its operator expects in that engine.
 */
function withoutAddress(environment: Environment, given: Given): Environment {
  if (environment.TROUPE_ENGINE?.includes('://') !== true) return environment
  if (given.connect ?? given.join ?? given.dataDir ?? given.listen) return { ...environment, TROUPE_ENGINE: undefined }
  throw invalidArgument(
    'TROUPE_ENGINE has the address of an engine, which only the `troupe` command reads: pass a `driver` to `open`, or unset the variable',
  )
}

/** Settles the options of a program that has only drivers. Of the environment, only its HTTP server reads the secret. */
function withoutEngine(given: Given, { TROUPE_SECRET, TROUPE_SECRET_FILE }: Environment): Settings {
  const needsSecret = given.http !== undefined && (given.secret ?? given.secretFile) === undefined
  const settings = settle({ ...(needsSecret && readEnvironment({ TROUPE_SECRET, TROUPE_SECRET_FILE })), ...given })
  checkSettings(settings)
  return { ...settings, hasEngine: false }
}

/**
 * Selects the variables that apply to the node or client that the code opens. A node ignores `TROUPE_CONNECT`, and a
 * client ignores the settings of a node, because both may run in the same environment.
 */
function ofTheSameRole(environment: Given, given: Given): Given {
  const isClient = given.connect !== undefined
  // A secret in the code also replaces the other form of a secret in the environment.
  const hasSecret = given.secret !== undefined || given.secretFile !== undefined
  const isNode = NAMES.some((name) => given[name] !== undefined && !CLIENT_OPTIONS.has(name))
  const concerns = (name: OptionName): boolean => {
    if (hasSecret && (name === 'secret' || name === 'secretFile')) return false
    if (isClient === isNode) return true
    return isClient ? CLIENT_VARIABLES.has(name) : name !== 'connect'
  }
  return Object.fromEntries(Object.entries(environment).filter(([name]) => concerns(name as OptionName)))
}

function readOptions(options: Readonly<Partial<Record<OptionName, unknown>>>): Given {
  const given: Record<string, unknown> = {}
  for (const name of NAMES) {
    const raw = options[name]
    if (raw !== undefined) given[name] = OPTIONS[name].read(raw, name)
  }
  return given
}

/**
 * Reads the variables. An empty one counts as not set, because shells and compose files unset variables in this way.
 */
function readEnvironment(environment: Environment): Given {
  const byVariable = new Map(NAMES.map((name) => [OPTIONS[name].variable, name]))
  const given: Record<string, unknown> = {}
  for (const [variable, text] of Object.entries(environment)) {
    if (!variable.startsWith(VARIABLE_PREFIX) || text === undefined || text === '') continue
    const name = byVariable.get(variable)
    if (name === undefined && isOfService(variable, text)) continue
    if (name === undefined) {
      const known = [...byVariable.keys()].filter((candidate) => candidate !== undefined)
      throw invalidArgument(unknownName('Troupe has no environment variable', variable, known))
    }
    const { kind, read } = OPTIONS[name]
    // Remove a carriage return at the end: a file of variables from Windows leaves a carriage return behind each value.
    // A secret may end with blanks.
    const trimmed = name === 'secret' ? text : text.trim()
    if (trimmed.includes('\ufffd')) throw badArgument(variable, 'a text in UTF-8', trimmed)
    if (trimmed !== '') given[name] = read(parsedAs(kind, trimmed), variable)
  }
  return defined(given)
}

function isOfService(variable: string, text: string): boolean {
  return SERVICE_VARIABLE.test(variable) || (variable.endsWith('_PORT') && SERVICE_ADDRESS.test(text))
}

function parsedAs(kind: 'text' | 'number' | 'list' | 'object', text: string): unknown {
  if (kind === 'number') return /^(\d+(\.\d+)?|Infinity)$/.test(text) ? Number(text) : text
  if (kind !== 'list') return text
  return text.split(',').flatMap((item) => item.trim() || [])
}

function settle(given: Given): Settings {
  const defaults: Given = {
    ...DEFAULTS,
    ...(given.join && { listen: parseAddress(DEFAULT_LISTEN) }),
    ...(given.roles === 'automatic' && (given.join ?? []).length > 0 && { founders: 3 }),
    ...(given.dataDir === undefined && { durability: 'memory' }),
  }
  const values = Object.fromEntries(NAMES.map((name) => [name, given[name] ?? defaults[name]]))
  const { driver, drivers } = given
  const combined = driver && drivers && { driver: undefined, drivers: withRest(drivers, driver) }
  const facts = { hasEngine: driver === undefined, choosesMemory: given.durability === 'memory' }
  return { ...values, ...combined, ...facts } as Settings
}

/** Whether the code sets an option of Troupe's own engine. Those of the server count unless `driver` is set. */
function startsEngine(given: Given): boolean {
  if (given.driver === undefined && SERVER_OPTIONS.some((name) => given[name] !== undefined)) return true
  return NAMES.some((name) => given[name] !== undefined && !DRIVER_OPTIONS.has(name))
}

function refuseBeside(mode: OptionName, given: Given, allowed: ReadonlySet<OptionName>): void {
  const stray = NAMES.find((name) => given[name] !== undefined && !allowed.has(name))
  if (stray === undefined) return
  const variable = OPTIONS[stray].variable
  const where = variable === undefined ? `\`${stray}\`` : `\`${stray}\` (or ${variable})`
  throw invalidArgument(
    `${where} cannot be combined with \`${mode}\`, which starts no node in this process: leave one of them out`,
  )
}

function checkSettings(settings: Settings): void {
  const { dataDir, durability, electionTimeout, heartbeatInterval } = settings
  if (dataDir === undefined && durability !== 'memory') {
    throw badArgument('durability', "'memory' without `dataDir`", durability, {
      remedy: 'set `dataDir` (or TROUPE_DATA_DIR), or leave `durability` out',
    })
  }
  if (heartbeatInterval * 3 > electionTimeout) {
    throw badArgument(
      'heartbeatInterval',
      `at most a third of \`electionTimeout\` (${electionTimeout} ms)`,
      heartbeatInterval,
    )
  }
  checkCredentials(settings)
  checkReach(settings)
  checkMembers(settings)
}

function checkCredentials({ secret, secretFile, tlsCertificate, tlsKey, tlsAuthority }: Settings): void {
  if (secret !== undefined && secretFile !== undefined)
    throw invalidArgument('`secret` and `secretFile` cannot be combined: leave one of them out')
  const files = { tlsCertificate, tlsKey, tlsAuthority }
  const missing = Object.entries(files).flatMap(([name, file]) => (file === undefined ? [`\`${name}\``] : []))
  if (missing.length === 0 || missing.length === 3) return
  throw invalidArgument(
    `TLS needs \`tlsCertificate\`, \`tlsKey\` and \`tlsAuthority\`: set ${missing.join(' and ')} too`,
  )
}

/**
 * Requires a secret for a port that other machines can reach. Certificates also keep strangers out, but the HTTP server
 * does not use them.
 */
function checkReach({ listen, advertise, http, secret, secretFile, tlsCertificate }: Settings): void {
  if (advertise !== undefined && listen === undefined) {
    throw invalidArgument('`advertise` needs `listen`, without which this node opens no port: set `listen` too')
  }
  if (secret !== undefined || secretFile !== undefined) return
  const exposed = tlsCertificate === undefined ? [listen, advertise, http] : [http]
  const open = exposed.find((address) => address !== undefined && !isLoopback(address))
  if (open === undefined) return
  throw new TroupeError(
    'INSECURE',
    `other machines can reach ${formatAddress(open)}, and no \`secret\` is set: set one of at least 32 bytes (or TROUPE_SECRET), or listen on 127.0.0.1`,
    { details: { address: formatAddress(open) } },
  )
}

/** Checks the list of members, in which nodes recognise themselves by their address. */
function checkMembers({ join, founders, listen, advertise, roles }: Settings): void {
  if (founders !== undefined && join.length === 0)
    throw invalidArgument('`founders` needs `join`, without which this node is a cluster by itself: set `join` too')
  if (founders === 2) throw badArgument('founders', '1, or at least 3', founders)
  const texts = join.map(formatAddress)
  const repeated = texts.find((text, at) => texts.indexOf(text) !== at)
  if (repeated !== undefined) throw invalidArgument(`\`join\` must name each address once, got ${repeated} twice`)
  if (join.length > MEMBERS_LIMIT) {
    throw invalidArgument(`\`join\` must name at most ${MEMBERS_LIMIT} nodes, got ${join.length}: remove some`)
  }
  const own = advertise ?? listen
  if (join.length === 0 || own === undefined) return
  if (texts.includes(formatAddress(own))) {
    if (join.length === 2 && founders === undefined)
      throw invalidArgument('`join` must name 1 node, or at least 3, got 2: add a third node')
  } else if (isWildcard(own) && (roles === 'manual' || advertise !== undefined)) {
    throw invalidArgument(
      `others cannot reach this node at ${formatAddress(own)}: set \`advertise\` to its own address, as \`join\` names it`,
    )
  }
}
