/**
 * The pages of the API reference. A page has everything exported from the files whose path below `src/` begins with one
 * of `files`, and the single `names` from other files. Programs import them from `entry`, by default `troupe`.
 *
 * @typedef {{
 *   page: string, title: string, about: string, files: readonly string[], names?: readonly string[], entry?: string
 * }} PageContent
 */

/** @type {readonly PageContent[]} */
export const PAGES = [
  {
    page: 'open.md',
    title: 'Open and options',
    about: 'How a process starts a node or connects to a cluster, what the object from `open` can do, and how it ends.',
    files: [
      'platform/open',
      'api/runtime/troupe',
      'api/runtime/option',
      'api/runtime/health',
      'api/runtime/members',
      'api/runtime/moves',
      'contract/model/moves',
      'api/runtime/tenants',
      'api/runtime/list-maps',
      'platform/signals',
    ],
    names: [
      'CallOptions',
      'Receipt',
      'Revision',
      'Millis',
      'WallMillis',
      'ClusterStatus',
      'MemberStatus',
      'GroupStatus',
      'OperationOutcome',
      'memoryDriver',
      'MemoryDriverOptions',
    ],
  },
  {
    page: 'observe.md',
    title: 'Logs and nodes',
    about:
      'The events of programs and nodes, and what each node tells about itself. Options of [`open`](open.md#openoptions) say where events go.',
    files: ['telemetry/log', 'telemetry/node', 'api/runtime/nodes'],
  },
  {
    page: 'maps.md',
    title: 'Maps',
    about: 'Replicated maps, and the schemas that check the values of maps, queues and topics.',
    files: ['api/data/map', 'api/data/ack', 'api/data/receipt', 'api/data/schema', 'api/message/transaction'],
    names: ['ReadOptions', 'ReadLevel', 'OnPartition', 'Receipt', 'WriteOptions', 'Written', 'KeyRange'],
  },
  {
    page: 'eventual-maps.md',
    title: 'Eventually consistent maps',
    about:
      'Maps that every node can read and write without the others, and the types of values that can be merged. See the [guide](../../guide/eventual-maps.md).',
    files: ['api/data/eventual-map', 'api/data/crdt'],
  },
  {
    page: 'registers.md',
    title: 'Registers without a leader',
    about: "Maps with `consensus: 'paxos'`. See the [guide](../../guide/registers.md).",
    files: ['api/data/paxos-definition', 'api/data/paxos-map'],
  },
  {
    page: 'queues.md',
    title: 'Queues',
    about: 'Job queues: sending, workers, retries, batches, flows and dead letters.',
    files: [
      'api/message/queue',
      'api/message/inspected-message',
      'api/message/troupe-queue',
      'api/message/handler',
      'api/message/dead-letters',
      'api/message/flow',
      'api/message/retry',
      'api/message/failure',
    ],
    names: [
      'Sent',
      'QueueOrder',
      'Overflow',
      'DeduplicationMode',
      'DeathReason',
      'MessageState',
      'QueueStats',
      'ConsumerStatus',
      'NamedQueue',
      'QueueRules',
      'Random',
    ],
  },
  {
    page: 'schedules.md',
    title: 'Schedules',
    about: 'Messages that a queue gets at set times. Methods of [`Troupe`](open.md#troupe) set and list them.',
    files: ['api/message/schedule', 'api/message/next-firings', 'platform/next-firings'],
    names: ['ScheduleStatus', 'ScheduleRule'],
  },
  {
    page: 'topics.md',
    title: 'Topics',
    about: 'Logs of records that several consumer groups read, each at its own pace.',
    files: ['api/message/topic'],
    names: ['Published', 'Position', 'GroupOffsets', 'PartitionStatus', 'NamedTopic', 'TopicRules'],
  },
  {
    page: 'actors.md',
    title: 'Actors',
    about:
      'Processes with a mailbox, their definitions, references and notices. Guide: [actors](../../guide/actors.md).',
    files: [
      'api/actor/server/definition',
      'api/actor/server/',
      'api/actor/process/',
      'api/actor/machine/',
      'api/actor/task/',
      'api/actor/inspect/',
    ],
    names: ['Timer'],
  },
  {
    page: 'supervisors.md',
    title: 'Supervisors and registries',
    about: 'Actors that start, restart and find others. Guide: [supervision](../../guide/supervision.md).',
    files: ['api/actor/supervisor/definition', 'api/actor/supervisor/', 'api/actor/registry/'],
  },
  {
    page: 'groups.md',
    title: 'Groups and other programs',
    about:
      'Actors of other programs: groups with members and messages, and starts elsewhere. Methods of [`Troupe`](open.md#troupe) return them.',
    files: ['api/actor/remote/'],
  },
  {
    page: 'entities.md',
    title: 'Entities',
    about:
      'Objects with an id and a durable state. Each exists once in the cluster. Guide: [entities](../../guide/entities.md).',
    files: ['api/entity/definition/define', 'api/entity/'],
  },
  {
    page: 'locks.md',
    title: 'Locks and elections',
    about:
      'Locks, semaphores, elections, leases, latches and barriers. Methods of [`Troupe`](open.md#troupe) return them.',
    files: ['api/data/lock', 'api/data/election', 'api/data/barrier', 'api/data/sequencer'],
    names: ['Fence'],
  },
  {
    page: 'errors.md',
    title: 'Errors',
    about: 'The error class of every refused call. [Errors](../errors.md) explains each code.',
    files: ['base/error'],
  },
  {
    page: 'etcd.md',
    title: 'etcd',
    about: 'The driver for an etcd cluster. Guide: [etcd](../../guide/etcd.md).',
    files: ['adapter/etcd/'],
    entry: 'troupe/etcd',
  },
  {
    page: 'kafka.md',
    title: 'Kafka',
    about: 'The driver for a Kafka cluster. Guide: [Kafka](../../guide/kafka.md).',
    files: ['adapter/kafka/'],
    entry: 'troupe/kafka',
  },
  {
    page: 'postgres.md',
    title: 'PostgreSQL',
    about: 'The driver for PostgreSQL. Guide: [PostgreSQL](../../guide/postgres.md).',
    files: ['adapter/postgres/'],
    entry: 'troupe/postgres',
  },
  {
    page: 'rabbitmq.md',
    title: 'RabbitMQ',
    about: 'The driver for RabbitMQ. Guide: [RabbitMQ](../../guide/rabbitmq.md).',
    files: ['adapter/rabbitmq/'],
    entry: 'troupe/rabbitmq',
  },
  {
    page: 'nats.md',
    title: 'NATS',
    about: 'The driver for NATS JetStream. Guide: [NATS](../../guide/nats.md).',
    files: ['adapter/nats/', 'adapter/broker/secret.ts'],
    entry: 'troupe/nats',
  },
  {
    page: 'sqs.md',
    title: 'Amazon SQS',
    about: 'The driver for Amazon SQS. Guide: [Amazon SQS](../../guide/sqs.md).',
    files: ['adapter/sqs/'],
    entry: 'troupe/sqs',
  },
  {
    page: 'redis.md',
    title: 'Redis',
    about: 'The driver for Redis. Guide: [Redis](../../guide/redis.md).',
    files: ['adapter/redis/'],
    entry: 'troupe/redis',
  },
  {
    page: 'driver.md',
    title: 'Driver contract',
    about:
      'The contract that an engine implements, and the suite that tests it. Guide: [write a driver](../../guide/write-a-driver.md).',
    files: [
      'contract/facet/driver',
      'contract/facet/',
      'contract/model/',
      'testing/conformance/',
      'contract/',
      'testing/memory/',
      'native/',
      'base/causality/',
      'telemetry/span',
    ],
    entry: 'troupe/driver',
  },
  {
    page: 'simulation.md',
    title: 'Simulation',
    about:
      'A cluster in virtual time, with faults drawn from a seed. Guide: [simulate your application](../../guide/simulate.md).',
    files: ['testing/simulation/', 'native/engine/machine/table/limits'],
    entry: 'troupe/simulation',
  },
]
