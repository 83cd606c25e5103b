/** Describes every option of `open` in one table, which drives parsing, checks and the reference page. */

import type { NodeId } from '../../base/identity.ts'
import type { Millis } from '../../base/time.ts'
import type { FacetDriver } from '../../contract/contract.ts'
import type { AcceptedDrivers } from '../../contract/middleware/drivers.ts'
import { DEFAULT_LEVELS, type LevelTable } from '../../telemetry/log/levels.ts'
import type { Logger } from '../../telemetry/log/logger.ts'
import type { EntityDefinition } from '../entity/definition/entity.ts'
import type { Around } from '../message/around.ts'
import type { WorkflowDefinition } from '../workflow/definition/workflow.ts'
import { type Address, parseAddress } from './address.ts'
import { type BackupSettings, parseBackup } from './backup-option.ts'
import { OTLP, parseCollector, ZIPKIN } from './collector-url.ts'
import {
  addresses,
  around,
  copies,
  driver,
  drivers,
  duration,
  entities,
  id,
  integer,
  levels,
  logger,
  memory,
  names,
  namespace,
  oneOf,
  secret,
  text,
  workflows,
} from './option-value.ts'

/**
 * Where a majority of the replicas must have a write before it is acknowledged: on disk, in the operating system's cache, or in
 * memory.
 */
export type Durability = 'disk' | 'os' | 'memory'
/** Where the engine runs: in a thread of its own, or on the event loop of the application. */
export type EngineMode = 'thread' | 'inline'
/** How a leader makes sure that its answer to a read is current. */
export type ReadProof = 'quorum' | 'lease'
/** Whether the cluster takes a step by itself, or waits for the command of an operator. */
export type Trigger = 'automatic' | 'manual'
/** How events are printed: as text for people, or as lines of JSON. */
export type LogFormat = 'text' | 'json'

/** The options after parsing. */
export interface OptionValues extends Defaults {
  readonly dataDir: string
  /** The address on which the node listens. Without it, the node opens no port. */
  readonly listen: Address
  /** The address under which others reach the node. Without it, the address on which the node actually listens. */
  readonly advertise: Address
  /** How many new nodes create a cluster together. Without it, as many as `join` names. */
  readonly founders: number
  readonly node: NodeId
  readonly zone: string
  readonly leaderZone: string
  readonly cluster: string
  readonly secret: string
  readonly secretFile: string
  readonly tlsCertificate: string
  readonly tlsKey: string
  readonly tlsAuthority: string
  readonly copies: number
  readonly takeOverAfter: Millis
  readonly backup: BackupSettings
  /** In MB. */
  readonly memory: number
  /** The address of the HTTP server. Without it, this process has none. */
  readonly http: Address
  readonly otlp: string
  readonly zipkin: string
  readonly logger: Logger
  readonly around: Around
  readonly driver: FacetDriver
  readonly drivers: AcceptedDrivers
}

/** The options that always have a value. */
export interface Defaults {
  /**
   * The addresses of members. Empty: the node is a cluster by itself. With the node's own address, these are the first
   * members of a new cluster; without it, the node joins an existing one.
   */
  readonly join: readonly Address[]
  /** The addresses of a cluster's nodes. Not empty: this process is a client, and starts no node. */
  readonly connect: readonly Address[]
  readonly waitForCluster: Millis
  /** `''` for none. */
  readonly namespace: string
  readonly durability: Durability
  readonly shards: number
  readonly roles: Trigger
  readonly rejoin: Trigger
  readonly activation: Trigger
  readonly balancing: Trigger
  readonly reads: ReadProof
  readonly engine: EngineMode
  readonly electionTimeout: Millis
  readonly heartbeatInterval: Millis
  readonly httpHosts: readonly string[]
  readonly logLevel: LevelTable
  readonly logFormat: LogFormat
  readonly logErrors: 'hidden' | 'shown'
  readonly entities: readonly EntityDefinition[]
  readonly workflows: readonly WorkflowDefinition[]
}

export const DEFAULTS: Defaults = {
  join: [],
  connect: [],
  waitForCluster: 0,
  namespace: '',
  durability: 'disk',
  shards: 16,
  roles: 'manual',
  rejoin: 'manual',
  activation: 'automatic',
  balancing: 'automatic',
  reads: 'quorum',
  engine: 'thread',
  electionTimeout: 1000,
  heartbeatInterval: 50,
  httpHosts: [],
  logLevel: DEFAULT_LEVELS,
  logFormat: 'text',
  logErrors: 'hidden',
  entities: [],
  workflows: [],
}

export type OptionName = keyof OptionValues

export interface Option<Value> {
  /**
   * The form in which `read` gets the text of an environment variable: unchanged, as a number, or as a list that was
   * split at commas. An `'object'` has no variable.
   */
  readonly kind: 'text' | 'number' | 'list' | 'object'
  readonly type: string
  readonly unit?: string
  readonly default: string
  /** The environment variable; undefined if a text cannot express the option. */
  readonly variable: string | undefined
  readonly meaning: string
  /** The consequences of the option, for the reference page. */
  readonly cost: string
  /** Checks the value of the option. `name` is the option or variable that an error names. */
  readonly read: (raw: unknown, name: string) => Value
}

/** All options. Other code derives their names from this table. */
export const OPTIONS: { readonly [Name in OptionName]: Option<OptionValues[Name]> } = {
  dataDir: {
    kind: 'text',
    type: 'path',
    default: 'none (in memory)',
    variable: 'TROUPE_DATA_DIR',
    meaning: 'The directory for the log, the snapshots and the identity of the node.',
    cost: 'Without it, all data is lost when the process ends. If the directory is lost, you can use a copy of it from before the last start of the node. All other nodes must run then: they bring the node up to date.',
    read: text,
  },
  listen: {
    kind: 'text',
    type: 'address',
    default: 'none; with `join` 127.0.0.1:7400',
    variable: 'TROUPE_LISTEN',
    meaning: 'The address on which this node serves other nodes and clients. Port 0 takes a free port.',
    cost: 'An address that other machines can reach needs a `secret`. Without one, the node admits only its own user.',
    read: (raw, name) => parseAddress(text(raw, name), true),
  },
  advertise: {
    kind: 'text',
    type: 'address',
    default: 'the `listen` address; with automatic `roles` and 0.0.0.0, the address of the machine',
    variable: 'TROUPE_ADVERTISE',
    meaning: 'The address under which others reach this node, if it differs from `listen` (containers, NAT).',
    cost: 'With a wrong address the node starts, but no other node can reach it.',
    read: (raw, name) => parseAddress(text(raw, name)),
  },
  join: {
    kind: 'list',
    type: 'addresses',
    default: 'none (a cluster of one)',
    variable: 'TROUPE_JOIN',
    meaning:
      'The addresses of some members. If the address of this node is among them, the named nodes create a cluster together: give each of them the same list. Otherwise this node joins the cluster of the others.',
    cost: 'Three members survive the loss of one. With more members, each shard still lives on three. Two nodes cannot create a cluster, because each shard would live on only one of them.',
    read: addresses,
  },
  founders: {
    kind: 'number',
    type: 'integer, 1 to 64',
    unit: 'nodes',
    default: 'as many as `join` names; 0 if this node is not among them; 3 with automatic `roles`',
    variable: 'TROUPE_FOUNDERS',
    meaning:
      'The least number of new nodes that create a cluster together. Set it if `join` names one service for all nodes, such as a headless service of Kubernetes.',
    cost: 'The nodes wait until this many have met and each address in `join` answers. Any number of nodes can join later.',
    read: integer(1, 64),
  },
  connect: {
    kind: 'list',
    type: 'addresses',
    default: 'none',
    variable: 'TROUPE_CONNECT',
    meaning:
      'The addresses of some nodes. The process is then a client: it starts no node, and finds the other nodes by itself.',
    cost: 'Each call crosses the network. A client that starts or stops costs the cluster nothing.',
    read: addresses,
  },
  waitForCluster: {
    kind: 'number',
    type: 'duration, 0 to Infinity',
    default: '0 (no wait)',
    variable: 'TROUPE_WAIT_FOR_CLUSTER',
    meaning:
      'How long `open` waits until the cluster takes writes, with `join` or `connect`. Then it fails with `NO_QUORUM` or `UNREACHABLE`, and names the missing nodes. `open` also waits while `troupe migrate` copies data into the engine of this program.',
    cost: 'Without it, `open` does not wait for other nodes, and calls fail if these take longer than the `timeout`. With it, a program that opens several nodes must open them at the same time.',
    read: duration(0, Number.POSITIVE_INFINITY),
  },
  node: {
    kind: 'text',
    type: 'id',
    default: 'random, kept in `dataDir`',
    variable: 'TROUPE_NODE',
    meaning:
      'The name of this node in the cluster. It has 1 to 64 characters: A-Z, a-z, 0-9, dot, underscore or hyphen.',
    cost: 'Two nodes with the same name refuse each other. A name belongs to its data directory for ever.',
    read: id,
  },
  zone: {
    kind: 'text',
    type: 'id',
    default: 'none',
    variable: 'TROUPE_ZONE',
    meaning:
      'The zone of this node, such as its availability zone or rack. The rules for names are those of `node`. The replicas of a shard go to different zones. Set it on all nodes.',
    cost: 'A cluster survives the loss of a zone only if it has at least three. With three, each zone stores all data, however few nodes it has. Replicas move when a node starts with another zone.',
    read: id,
  },
  leaderZone: {
    kind: 'text',
    type: 'id',
    default: 'any zone',
    variable: 'TROUPE_LEADER_ZONE',
    meaning: 'The zone whose nodes lead all shards, while they are ready and not slow. Set it on all nodes.',
    cost: 'The work of the leaders does not spread to other zones.',
    read: id,
  },
  cluster: {
    kind: 'text',
    type: 'id',
    default: 'none',
    variable: 'TROUPE_CLUSTER',
    meaning:
      'The name of the cluster. The rules for names are those of `node`. Nodes and clients with another name are refused.',
    cost: 'It is fixed as soon as there is data.',
    read: id,
  },
  namespace: {
    kind: 'text',
    type: 'id',
    default: 'none',
    variable: 'TROUPE_NAMESPACE',
    meaning:
      "The namespace of this application. The rules for names are those of `node`. Applications with different namespaces can use the same names for maps, queues, topics, locks and everything else. With '*', lists show all namespaces.",
    cost: 'Nothing moves when you change it: data that was stored without a namespace, or in another one, stays there.',
    read: namespace,
  },
  secret: {
    kind: 'text',
    type: 'text',
    unit: 'at least 32 bytes',
    default: 'none',
    variable: 'TROUPE_SECRET',
    meaning:
      'A text that every node and client of the cluster must know. It is never sent, and encrypts their connections with TLS.',
    cost: 'Encryption takes processor time for each frame. To change it without a restart, use `secretFile`.',
    read: secret,
  },
  secretFile: {
    kind: 'text',
    type: 'path',
    default: 'none',
    variable: 'TROUPE_SECRET_FILE',
    meaning:
      'The file with the secret of the cluster. Use it instead of `secret` to change the secret without a restart: the file is read again when it changes, and a second line may have the former secret, which is accepted too. A comment is refused.',
    cost: 'When the secret changes, connections with the former one are opened again, which takes some milliseconds.',
    read: text,
  },
  tlsCertificate: {
    kind: 'text',
    type: 'path',
    default: 'none',
    variable: 'TROUPE_TLS_CERTIFICATE',
    meaning:
      'The file with the certificate of this process, in PEM format. All connections between nodes and clients then use TLS 1.3. It needs `tlsKey` and `tlsAuthority`. The files are read again when they change.',
    cost: 'Every node and every client of the cluster needs a certificate. A process without one is refused. Encryption takes processor time for each frame.',
    read: text,
  },
  tlsKey: {
    kind: 'text',
    type: 'path',
    default: 'none',
    variable: 'TROUPE_TLS_KEY',
    meaning: 'The file with the private key of the certificate, in PEM format and without a password.',
    cost: 'A program that can read the file can pose as this process.',
    read: text,
  },
  tlsAuthority: {
    kind: 'text',
    type: 'path',
    default: 'none',
    variable: 'TROUPE_TLS_AUTHORITY',
    meaning: 'The file with the authorities whose certificates this process accepts, in PEM format.',
    cost: 'Every process with a certificate of these authorities can connect: use an authority that serves only this cluster, or set a `secret` too.',
    read: text,
  },
  durability: {
    kind: 'text',
    type: "'disk' | 'os' | 'memory'",
    default: "'disk' with `dataDir`, else 'memory', which you must set yourself in production",
    variable: 'TROUPE_DURABILITY',
    meaning:
      'Where a majority of the replicas must have a write before it is acknowledged: on their disks, in the caches of their operating systems, or in the memory of their processes.',
    cost: "'os' loses the newest writes when a majority of the machines lose power at once, 'memory' when a majority of the processes end.",
    read: oneOf('disk', 'os', 'memory'),
  },
  shards: {
    kind: 'number',
    type: 'integer, 1 to 1024',
    unit: 'shards',
    default: '16',
    variable: 'TROUPE_SHARDS',
    meaning: 'The number of shards over which keys are divided. Each shard can have its own leader.',
    cost: 'It is fixed when the cluster is created. More shards spread the load over more nodes, but make batches smaller.',
    read: integer(1, 1024),
  },
  copies: {
    kind: 'number',
    type: '3 | 5',
    unit: 'copies',
    default: '3',
    variable: 'TROUPE_COPIES',
    meaning:
      'How many nodes keep a copy of each shard, if the cluster has enough nodes. With 3, the data survives the loss of one node, with 5 that of two. The highest number that a node asks for holds for the whole cluster.',
    cost: 'Five copies need more disk, memory and network, and nothing reduces them to three again. You can change the option while the cluster serves: restart one node with it.',
    read: copies,
  },
  roles: {
    kind: 'text',
    type: "'manual' | 'automatic'",
    default: "'manual'",
    variable: 'TROUPE_ROLES',
    meaning:
      "With 'manual', each node keeps a share of the data. With 'automatic', the cluster chooses 3 or 5 nodes (`copies`) to keep the data. As many of the newest others keep copies without a vote, and take the place of a node that stops or is gone. Set it on all nodes.",
    cost: "With 'automatic', nodes can come and go without an operator, but each must have room for all data.",
    read: oneOf('manual', 'automatic'),
  },
  takeOverAfter: {
    kind: 'number',
    type: 'duration, 10s to 30d',
    default: '30s with automatic `roles`; otherwise 5m after an orderly stop, and never after a crash',
    variable: 'TROUPE_TAKE_OVER_AFTER',
    meaning:
      'How long a node may stay away before the others take over its copies of the data, if there are enough others. The node can still return. Set it on all nodes.',
    cost: 'Lower: the data has all its copies again sooner, but also moves when a machine is only restarted.',
    read: duration('10s', '30d'),
  },
  rejoin: {
    kind: 'text',
    type: "'manual' | 'automatic'",
    default: "'manual'",
    variable: 'TROUPE_REJOIN',
    meaning:
      "With 'manual', the cluster refuses a member that returns with an empty data directory, until you run `troupe replace`. With 'automatic', the cluster replaces that member by itself, as long as all other members are up. Set it on all nodes.",
    cost: "With 'automatic', a node that starts without its disk mounted counts as empty, and its old directory is never accepted again.",
    read: oneOf('manual', 'automatic'),
  },
  activation: {
    kind: 'text',
    type: "'automatic' | 'manual'",
    default: "'automatic'",
    variable: 'TROUPE_ACTIVATION',
    meaning:
      "With 'automatic', an upgraded cluster uses the new version's formats once all members run that version. With 'manual', it waits for `troupe activate`. You cannot roll back after that. Set it on all nodes.",
    cost: "With 'manual', the new version's features and changes of members wait for the command, too.",
    read: oneOf('automatic', 'manual'),
  },
  balancing: {
    kind: 'text',
    type: "'automatic' | 'manual'",
    default: "'automatic'",
    variable: 'TROUPE_BALANCING',
    meaning:
      "With 'automatic', the cluster splits range shards that are busy or large, and merges them when they are idle. With 'manual', only `troupe split` and `troupe merge` do. Set it on all nodes.",
    cost: 'A split or merge copies the keys that move. Calls for these keys pause for a moment at the end.',
    read: oneOf('automatic', 'manual'),
  },
  reads: {
    kind: 'text',
    type: "'quorum' | 'lease'",
    default: "'quorum'",
    variable: 'TROUPE_READS',
    meaning:
      "How a leader makes sure that its answer to a read is current. With 'quorum' it asks a majority for each batch of reads. With 'lease' the others promise for half a second at a time to elect nobody else, and the leader answers alone. Set it on all nodes.",
    cost: "With 'lease', nodes compare their clocks, and ask a majority again while the speeds differ by more than 11 %. A sudden change is noticed too late: reads may return old data just after a clock changes its speed, or has stood still while a virtual machine was suspended. A new leader may have to wait half a second longer.",
    read: oneOf('quorum', 'lease'),
  },
  engine: {
    kind: 'text',
    type: "'thread' | 'inline'",
    default: "'thread'",
    variable: 'TROUPE_ENGINE',
    meaning: 'Where the engine runs: in a thread of its own, or on the event loop of the application.',
    cost: "'inline' saves each call a round trip to another thread, which takes as long as a write to a fast disk. In return the engine waits for your code and your code for the disk, and a handler that computes for a second makes the node lose its leaderships. Use it for a single node.",
    read: oneOf('thread', 'inline'),
  },
  electionTimeout: {
    kind: 'number',
    type: 'duration, 100ms to 1m',
    default: '1s',
    variable: 'TROUPE_ELECTION_TIMEOUT',
    meaning: 'How long a follower hears nothing from its leader before it starts an election.',
    cost: 'Lower: a failed leader is replaced sooner, but so are healthy leaders after a long pause (garbage collection, a busy machine).',
    read: duration('100ms', '1m'),
  },
  heartbeatInterval: {
    kind: 'number',
    type: 'duration, 10ms to 10s',
    default: '50ms',
    variable: 'TROUPE_HEARTBEAT_INTERVAL',
    meaning:
      'How often a leader repeats messages that a follower has not confirmed. At most a third of `electionTimeout`.',
    cost: 'Lower: lost messages are repeated sooner, but more packets are sent.',
    read: duration('10ms', '10s'),
  },
  memory: {
    kind: 'text',
    type: 'size',
    default: "the container's limit, else the memory of the machine",
    variable: 'TROUPE_MEMORY',
    meaning:
      'How much memory the process of the node may use, such as `512 MB` or `4 GB`. Near this limit, a node with a `dataDir` moves maps, waiting messages and records to its disk, and reads them from there. About 50 bytes for each key always stay in memory, and count towards the limit. Writes wait while the node makes room. If it finds none, they fail with `OVERLOADED`; reads and deletions still work.',
    cost: 'Lower: more room for other processes, and more reads from the disk. Below 256 MB, the process itself takes nearly all of it under load. Set it to the same value on all nodes, because each keeps a copy of all data.',
    read: memory,
  },
  backup: {
    kind: 'text',
    type: 'target',
    default: 'none',
    variable: 'TROUPE_BACKUP',
    meaning:
      'The folder or S3 address to which the cluster backs itself up, such as `s3://bucket/shop?every=1h&retention=7d`. Add `key=FILE` to encrypt, and `restore=automatic` to start a new cluster from the newest backup. With `restore=copy`, the cluster starts from that backup too, but never writes to the target. Set it on all nodes.',
    cost: 'Each node runs one more thread, with 20 to 40 MB of memory. Writes wait for some milliseconds during each backup. S3 needs the package `@aws-sdk/client-s3`.',
    read: (raw, name) => parseBackup(raw, name),
  },
  http: {
    kind: 'text',
    type: 'address',
    default: 'none',
    variable: 'TROUPE_HTTP',
    meaning:
      'The address of the HTTP server with the console, the HTTP API, health checks and metrics. Port 0 takes a free port.',
    cost: 'The server runs in a thread of its own, which takes about 30 MB of memory; with `driver`, it runs in the thread of the application. An address that other machines can reach needs a `secret`. If the port is taken, there is a warning, and the rest works.',
    read: (raw, name) => parseAddress(text(raw, name), true),
  },
  httpHosts: {
    kind: 'list',
    type: 'names',
    default: 'none',
    variable: 'TROUPE_HTTP_HOSTS',
    meaning:
      "The names by which browsers reach the HTTP server, such as `ops.example.org` behind a proxy. `localhost` and the server's own addresses need not be listed.",
    cost: 'The console refuses to load under any other name, because a malicious site could use one.',
    read: names,
  },
  otlp: {
    kind: 'text',
    type: 'URL',
    default: 'none',
    variable: 'TROUPE_OTLP',
    meaning:
      'The collector to which traces and metrics go by OTLP/HTTP, such as `http://localhost:4318`: Jaeger, Grafana Tempo, the OpenTelemetry Collector or a vendor. The variables `OTEL_*` work, too.',
    cost: 'A thread of its own sends them. A collector that is down delays no call; `troupe_spans_lost_total` counts the spans that it misses.',
    read: (raw, name) => parseCollector(raw, name, OTLP),
  },
  zipkin: {
    kind: 'text',
    type: 'URL',
    default: 'none',
    variable: 'TROUPE_ZIPKIN',
    meaning: 'The Zipkin server to which traces go, such as `http://localhost:9411`.',
    cost: 'A thread of its own sends them. A server that is down delays no call; `troupe_spans_lost_total` counts the spans that it misses.',
    read: (raw, name) => parseCollector(raw, name, ZIPKIN),
  },
  logLevel: {
    kind: 'text',
    type: 'levels',
    default: "'info'",
    variable: 'TROUPE_LOG_LEVEL',
    meaning:
      "The least important events that are logged: 'debug', 'info', 'warn' or 'error'. Modules can differ: 'info,disk=debug,actor:cart=debug'. `troupe log level` changes it while the program runs.",
    cost: "'debug' logs each start and end of an actor, and each election.",
    read: levels,
  },
  logFormat: {
    kind: 'text',
    type: "'text' | 'json'",
    default: "'text'",
    variable: 'TROUPE_LOG_FORMAT',
    meaning:
      "How events are printed on stderr if there is no `logger`: 'text' as plain lines, or 'json' as one line of JSON for each event. With 'text', the levels 'warn' and 'error' are warnings of Node, which `process.on('warning')` receives too.",
    cost: "With 'json' there are no `'warning'` events.",
    read: oneOf('text', 'json'),
  },
  logErrors: {
    kind: 'text',
    type: "'hidden' | 'shown'",
    default: "'hidden'",
    variable: 'TROUPE_LOG_ERRORS',
    meaning:
      'Whether events contain the messages of errors that your code has thrown. By default they name only type, code and place of an error.',
    cost: "With 'shown', payloads and passwords that an error quotes are in the log.",
    read: oneOf('hidden', 'shown'),
  },
  logger: {
    kind: 'object',
    type: 'logger',
    default: 'stderr',
    variable: undefined,
    meaning:
      'A logger with the methods `debug`, `info`, `warn` and `error`, such as one of pino. Each gets an object with the fields of the event, then its message.',
    cost: 'Events then no longer appear as warnings of Node. If the logger throws, the event is printed on stderr.',
    read: logger,
  },
  entities: {
    kind: 'object',
    type: 'definitions',
    default: 'none',
    variable: undefined,
    meaning: 'The entities that this process runs, as `defineEntity` returns them. Other processes can only call them.',
    cost: 'The entities are spread evenly over all processes that list them. If no running process lists a definition, calls of its entities time out.',
    read: entities,
  },
  workflows: {
    kind: 'object',
    type: 'definitions',
    default: 'none',
    variable: undefined,
    meaning:
      'The workflows that this process executes, as `defineWorkflow` returns them. Other processes can only start and operate runs.',
    cost: 'The runs are spread evenly over all processes that list their workflow. If no running process lists it, its runs wait.',
    read: workflows,
  },
  around: {
    kind: 'object',
    type: 'function',
    default: 'none',
    variable: undefined,
    meaning:
      'A function around each handler, step and call of an entity that this process runs. It gets a description of the work, and `next`, which does the work.',
    cost: 'If the function throws, or does not call `next`, the work has failed.',
    read: around,
  },
  driver: {
    kind: 'object',
    type: 'FacetDriver',
    default: "Troupe's own engine",
    variable: undefined,
    meaning:
      'Another engine for the same API. It can be combined with `drivers`, `namespace`, `entities`, `workflows`, `around`, `http`, `httpHosts`, `secret`, `secretFile`, `otlp`, `zipkin` and the options of the log. Environment variables are ignored, except the secret for `http`.',
    cost: 'The guarantees are those of that engine.',
    read: driver,
  },
  drivers: {
    kind: 'object',
    type: 'Drivers',
    default: "Troupe's own engine for everything",
    variable: undefined,
    meaning:
      "Other engines for `maps`, `queues`, `topics` or `locks`, or for single queues. All other data goes to `driver`, or to Troupe's own engine if the code sets an option for a node or a client. With neither, only the listed parts work, and environment variables are ignored.",
    cost: 'A commit reaches another engine through an outbox, at least once. Entities and workflows need maps and locks in one engine.',
    read: drivers,
  },
}
