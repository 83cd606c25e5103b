/**
 * A TLS proxy that makes a local Kafka cluster behave like a hosted service. All brokers are behind one port, and the
 * name in the TLS greeting chooses one.
 */

import { once } from 'node:events'
import { type AddressInfo, connect, type LookupFunction, type Socket } from 'node:net'
import { type ConnectionOptions, createServer, type Server, type TLSSocket } from 'node:tls'
import { Reader, Writer } from '@platformatic/kafka'
import { issueCertificate, makeAuthority } from '../../src/platform/network/issue-certificate.ts'
import { framesOf, versionsAnswer } from './fake-kafka.ts'

/** The ways in which a service differs from Apache Kafka. */
export interface Service {
  /** The range of versions of each request that the service has. Default: all. */
  readonly versions?: Readonly<Record<number, readonly [least: number, most: number]>>
  /** Returns the error code and the text with which the service refuses a new topic. */
  readonly refuse?: (replicas: number, settings: readonly string[]) => readonly [number, string] | undefined
  /** The error code for questions about the settings of a broker. */
  readonly brokerSettingsError?: number
  /** Texts that the service replaces in its metadata and its settings. */
  readonly texts?: Readonly<Record<string, string>>
}

const [METADATA, COORDINATOR, VERSIONS, CREATE_TOPICS, SETTINGS, AUTHENTICATE] = [3, 10, 18, 19, 32, 36]
const BROKER = 4

const toLoopback: LookupFunction = (_host, { all }, found) =>
  all === true ? found(null, [{ address: '127.0.0.1', family: 4 }]) : found(null, '127.0.0.1', 4)

export class KafkaFront {
  /** The host names that clients have asked for, and the messages of their logins. */
  readonly names = new Set<string>()
  readonly logins: string[] = []
  readonly tls: ConnectionOptions
  readonly #ports: ReadonlyMap<string, number>
  readonly #service: Service
  readonly #server: Server
  readonly #sockets = new Set<Socket>()

  private constructor(brokers: readonly string[], service: Service) {
    const ports = brokers.map((address) => Number(address.split(':')[1]))
    this.#ports = new Map(ports.map((port, at) => [`b${at}.kafka.test`, port]))
    this.#service = service
    const validity = { from: new Date(Date.now() - 3_600_000), until: new Date(Date.now() + 86_400_000) }
    const authority = makeAuthority('test', validity)
    const hosts = [...this.#ports.keys()]
    const { certificate, key } = issueCertificate(authority, { ...validity, name: 'front', hosts, isForNodes: true })
    this.tls = { ca: authority.certificate, lookup: toLoopback }
    this.#server = createServer({ cert: certificate, key }, (client) => {
      this.#serve(client).catch(() => client.destroy())
    })
  }

  static async start(brokers: readonly string[], service: Service): Promise<KafkaFront> {
    const front = new KafkaFront(brokers, service)
    await once(front.#server.listen(0, '127.0.0.1'), 'listening')
    return front
  }

  get address(): string {
    return `b0.kafka.test:${this.#port}`
  }

  end(): void {
    for (const socket of this.#sockets) socket.destroy()
    this.#server.close()
  }

  get #port(): number {
    return (this.#server.address() as AddressInfo).port
  }

  async #serve(client: TLSSocket): Promise<void> {
    const name = String(client.servername)
    const port = this.#ports.get(name)
    if (port === undefined) throw new Error('the client has named no broker')
    this.names.add(name)
    const broker = connect({ port, host: '127.0.0.1', noDelay: true })
    for (const socket of [client.setNoDelay(true), broker]) this.#sockets.add(socket.on('error', () => {}))
    client.on('close', () => broker.destroy())
    const answers = framesOf(broker)
    for await (const frame of framesOf(client)) {
      const request = Reader.from(frame)
      const [key, version, id] = [request.readInt16(), request.readInt16(), request.readInt32()]
      request.readString(false)
      const [least, most] = this.#service.versions === undefined ? [0, 99] : (this.#service.versions[key] ?? [0, -1])
      if (version < least || version > most) throw new Error('the service lacks this request')
      const own = this.#ownAnswer(key, request)
      if (own === undefined) broker.write(Writer.create().appendBytes(frame, false).buffer)
      const answer = own?.appendInt32(id, false).buffer ?? this.#rewritten(key, (await answers.next()).value as Buffer)
      client.write(Writer.create().appendBytes(answer, false).buffer)
    }
  }

  #ownAnswer(key: number, request: Reader): Writer | undefined {
    const { versions, refuse, brokerSettingsError } = this.#service
    if (key === AUTHENTICATE) this.logins.push(request.skip(1).readBytes().toString())
    if (key === VERSIONS && versions !== undefined) return versionsAnswer(versions)
    const out = Writer.create().appendInt32(0).appendInt32(1)
    if (key === SETTINGS && brokerSettingsError !== undefined && request.skip(4).readInt8() === BROKER) {
      out.appendInt16(brokerSettingsError).appendString(null, false).appendInt8(BROKER)
      return out.appendString(request.readString(false), false).appendInt32(0)
    }
    if (key !== CREATE_TOPICS) return undefined
    const [topic, replicas] = [request.skip(4).readString(false), request.skip(4).readInt16()]
    const settings = request.skip(4).readMap((from) => [from.readString(false), from.readString(false)], false, false)
    const refusal = refuse?.(replicas, [...settings.keys()])
    return refusal && out.appendString(topic, false).appendInt16(refusal[0]).appendString(refusal[1], false)
  }

  #rewritten(key: number, answer: Buffer): Buffer {
    if (![METADATA, COORDINATOR, SETTINGS].includes(key)) return answer
    const text = (value: string): Writer => Writer.create().appendString(value, false)
    const pairs = [
      ...Array.from(this.#ports, ([name, port]) => [
        text('127.0.0.1').appendInt32(port),
        text(name).appendInt32(this.#port),
      ]),
      ...Object.entries(this.#service.texts ?? {}).map((pair) => pair.map(text)),
    ]
    let bytes = answer.toString('latin1')
    for (const [old = '', next = ''] of pairs.map((pair) => pair.map(({ buffer }) => buffer.toString('latin1'))))
      bytes = bytes.split(old).join(next)
    return Buffer.from(bytes, 'latin1')
  }
}
