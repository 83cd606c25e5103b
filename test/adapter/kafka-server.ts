/** A Kafka broker for one test file, in a temporary directory and on free ports. */

import { spawnSync } from 'node:child_process'
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  type AclEntry,
  AclOperationTypes,
  AclPermissionTypes,
  AclResourceTypes,
  type Admin,
  Kafka,
  logLevel,
  ResourcePatternTypes,
} from 'kafkajs'
import { KafkaCluster } from '../../src/adapter/kafka/cluster.ts'
import { kafka } from '../../src/adapter/kafka/kafka.ts'
import { createTopic } from '../../src/adapter/kafka/protocol/topic-calls.ts'
import type { NamedTopic } from '../../src/contract/contract.ts'
import { freePorts, OsProcess, root } from '../process/os-process.ts'
import { EngineServer } from './engine-server.ts'
import { WeakLine } from './weak-line.ts'

/** Where `npm run engines` puts Kafka's jars. */
const LIBRARY = join(root, 'node_modules/.cache/engines/kafka/lib')
export const hasKafka: boolean = existsSync(LIBRARY) && spawnSync('java', ['-version']).error === undefined

/** Any id of a cluster. */
const CLUSTER = 'MkU3OEVBNTcwNTJENDM2Qg'

/** The password of the user `ann`. */
export const PASSWORD = 'secret'

export class KafkaServer extends EngineServer {
  readonly address: string
  /** The address of a listener that clients reach only through `line`. */
  readonly weakAddress: string
  /** The address of a listener that needs a login, and a new one every ten seconds. */
  readonly lockedAddress: string
  readonly line: WeakLine
  /** Formats the directory. */
  readonly #format: OsProcess

  private constructor(ports: readonly number[], line: WeakLine, settings: Readonly<Record<string, string>>) {
    super()
    const [client = 0, controller = 0, weak = 0, locked = 0] = ports
    this.address = `127.0.0.1:${client}`
    this.weakAddress = new URL(line.address).host
    this.lockedAddress = `127.0.0.1:${locked}`
    this.line = line
    const login = 'org.apache.kafka.common.security'
    const all = {
      'process.roles': 'broker,controller',
      'node.id': '1',
      'controller.quorum.voters': `1@127.0.0.1:${controller}`,
      listeners: `PLAINTEXT://${this.address},CONTROLLER://127.0.0.1:${controller},WEAK://127.0.0.1:${weak},LOCKED://${this.lockedAddress}`,
      'advertised.listeners': `PLAINTEXT://${this.address},WEAK://${this.weakAddress},LOCKED://${this.lockedAddress}`,
      'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,WEAK:PLAINTEXT,LOCKED:SASL_PLAINTEXT',
      'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256,SCRAM-SHA-512',
      'listener.name.locked.plain.sasl.jaas.config': `${login}.plain.PlainLoginModule required user_ann="${PASSWORD}";`,
      'listener.name.locked.scram-sha-256.sasl.jaas.config': `${login}.scram.ScramLoginModule required;`,
      'listener.name.locked.scram-sha-512.sasl.jaas.config': `${login}.scram.ScramLoginModule required;`,
      'connections.max.reauth.ms': '10000',
      'controller.listener.names': 'CONTROLLER',
      'inter.broker.listener.name': 'PLAINTEXT',
      'log.dirs': join(this.directory, 'data'),
      'offsets.topic.replication.factor': '1',
      'offsets.topic.num.partitions': '4',
      'transaction.state.log.replication.factor': '1',
      'transaction.state.log.min.isr': '1',
      'share.coordinator.state.topic.replication.factor': '1',
      'share.coordinator.state.topic.min.isr': '1',
      'group.initial.rebalance.delay.ms': '0',
      'auto.create.topics.enable': 'false',
      'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      'allow.everyone.if.no.acl.found': 'true',
      'super.users': 'User:ANONYMOUS',
      ...settings,
    }
    const lines = Object.entries(all).map(([name, value]) => `${name}=${value}`)
    writeFileSync(this.#settingsFile, lines.join('\n'))
    const users = ['SCRAM-SHA-256', 'SCRAM-SHA-512'].flatMap((kind) => [
      '--add-scram',
      `${kind}=[name=ann,password=${PASSWORD}]`,
    ])
    this.#format = this.#java('kafka.tools.StorageTool', 'format', '-t', CLUSTER, '-c', this.#settingsFile, ...users)
  }

  /** @param settings of the broker, beyond those that a single one needs */
  static async start(settings: Readonly<Record<string, string>> = {}): Promise<KafkaServer> {
    const ports = await freePorts(4)
    const server = new KafkaServer(ports, await WeakLine.to(`http://127.0.0.1:${ports[2]}`), settings)
    const { code, stderr } = await server.#format.ended
    if (code !== 0) throw new Error(`the directory of Kafka cannot be formatted: ${stderr}`)
    await server.restart()
    return server
  }

  override async end(): Promise<void> {
    await super.end()
    this.line.close()
  }

  async administer<Result>(use: (admin: Admin) => Promise<Result>): Promise<Result> {
    const admin = new Kafka({ brokers: [this.address], logLevel: logLevel.NOTHING }).admin()
    try {
      return await use(admin)
    } finally {
      await admin.disconnect()
    }
  }

  /** Creates a topic with settings that the driver does not choose. */
  async create({ name, rules }: NamedTopic, settings: Readonly<Record<string, string>>): Promise<void> {
    const [host = '', port] = this.address.split(':')
    const cluster = new KafkaCluster([{ host, port: Number(port) }], {
      clientId: 'test',
      tls: undefined,
      login: undefined,
    })
    const wanted = { name, partitions: rules.partitions, replicas: 1, settings }
    await cluster.run({}, 'create a topic', (signal) => cluster.ask('controller', createTopic(wanted), signal))
    cluster.close()
  }

  async grow(topic: string, count: number): Promise<void> {
    await this.administer((admin) => admin.createPartitions({ topicPartitions: [{ topic, count }] }))
  }

  /** Returns the number of members of a group; 0 while it divides its partitions. */
  async membersOf(id: string): Promise<number> {
    const [group] = (await this.administer((admin) => admin.describeGroups([id])).catch(() => undefined))?.groups ?? []
    return group?.state === 'Stable' ? group.members.length : 0
  }

  get #settingsFile(): string {
    return join(this.directory, 'server.properties')
  }

  protected run(): OsProcess {
    return this.#java('kafka.Kafka', this.#settingsFile)
  }

  #java(...words: readonly string[]): OsProcess {
    const options = ['-Xmx384m', '-Xshare:auto', '-XX:+UseSerialGC', '-XX:TieredStopAtLevel=1']
    return new OsProcess('java', [...options, '-cp', join(LIBRARY, '*'), ...words])
  }

  /** The broker opens its port some seconds before it answers. */
  protected async answers(): Promise<boolean> {
    const driver = kafka({ brokers: this.address })
    const topics = driver.topicAdmin.topics({ timeout: 2000 })
    const isReady = await topics.then(
      () => true,
      () => false,
    )
    await driver.close()
    return isReady
  }
}

/** Returns the rules that deny `ann` these topics and groups. The id of a group contains `@`. */
export function denialsOf(names: readonly string[]): AclEntry[] {
  return names.map((resourceName) => ({
    resourceType: resourceName.includes('@') ? AclResourceTypes.GROUP : AclResourceTypes.TOPIC,
    resourceName,
    resourcePatternType: ResourcePatternTypes.LITERAL,
    principal: 'User:ann',
    host: '*',
    operation: AclOperationTypes.ALL,
    permissionType: AclPermissionTypes.DENY,
  }))
}
