/** Everything between this program and another one: messages, calls, links and monitors of their actors. */

import { ByteReader } from '../../../base/binary/bytes.ts'
import { isTroupeError } from '../../../base/error.ts'
import { DEFAULT_TIMEOUT_MS, type Millis, type Timer } from '../../../base/time.ts'
import type { ValueCodec } from '../../../base/value/codec.ts'
import { atDeadline } from '../../../call/deadlines.ts'
import type { Peer } from '../../../contract/contract.ts'
import { redactFailure } from '../../../telemetry/log/redact.ts'
import { decodeTrace, encodeTrace } from '../../../telemetry/trace/headers.ts'
import { ActorCall } from '../process/call.ts'
import { ENVELOPE_BYTES, Envelope, type EnvelopeTrace } from '../process/envelope.ts'
import type { ExitReason } from '../process/exit-reason.ts'
import { Process } from '../process/process.ts'
import { endedError, type World } from '../process/target.ts'
import { type Carrier, type Exports, RemoteLinks, RemoteProcess } from './remote-process.ts'
import { type Questions, readNumber, SIGNAL } from './signal.ts'
import { fullError, lostError, unsentError, Wire } from './wire.ts'

/**
 * How long signals wait for a program that this one has not seen yet: a reference to an actor may arrive before the
 * news that the actor's program has joined.
 */
const CLOSE_AFTER_MS: Millis = 2000

/** Stands for an actor that has ended, and whose type this program no longer knows. */
const FORGOTTEN = { type: 'an actor' }

export interface ConnectionPorts {
  readonly world: World
  readonly codec: ValueCodec
  readonly exports: Exports
  /** Answers a call to this program itself, not to one of its actors. The content is one of {@link Questions}. */
  answer(call: ActorCall): void
  /** Called when the other program has sent a signal about its groups, or about the definitions that it offers. */
  heard(from: Connection, signal: number, news: unknown): void
  /** Called when the other program is not there, and nothing refers to it any more. */
  unused(connection: Connection): void
}

export class Connection implements Carrier {
  readonly program: string
  readonly wire: Wire
  readonly links: RemoteLinks
  /** `'noproc'` for references to this program's own processes that have ended. */
  readonly absence: ExitReason
  readonly #ports: ConnectionPorts
  readonly #processes = new Map<number, WeakRef<RemoteProcess>>()
  /** Forgets the numbers of processes to which nothing refers any more. */
  readonly #unused: FinalizationRegistry<number>
  /** Closes the connection if the program does not join in time. */
  #closeTimer: Timer | undefined
  #mayWait: boolean

  constructor(program: string, ports: ConnectionPorts, absence: 'noconnection' | 'noproc' = 'noconnection') {
    this.program = program
    this.#ports = ports
    this.wire = new Wire(ports.codec, program)
    this.links = new RemoteLinks(this.wire, ports.exports)
    this.absence = absence
    this.#mayWait = absence === 'noconnection'
    this.#unused = new FinalizationRegistry((number) => {
      if (this.#processes.get(number)?.deref() === undefined) this.#processes.delete(number)
      this.#tidy()
    })
  }

  get world(): World {
    return this.#ports.world
  }

  /** Called when the other program has joined. Sends the signals that wait for it. */
  open(peer: Peer): void {
    this.#closeTimer?.cancel()
    this.#closeTimer = undefined
    this.#mayWait = false
    this.wire.open(peer)
  }

  /** Called when the other program has left. */
  close(reason: ExitReason = this.absence): void {
    this.#closeTimer?.cancel()
    this.#closeTimer = undefined
    this.#mayWait = false
    this.wire.lost(reason)
    this.links.lost(reason)
    this.#tidy()
  }

  /**
   * Returns the object for a process of the other program. There is one for each process, as long as something refers
   * to it.
   */
  process(number: number, type: string): RemoteProcess {
    const known = this.#processes.get(number)?.deref()
    if (known !== undefined) return known
    const process = new RemoteProcess(this, number, type)
    this.#processes.set(number, new WeakRef(process))
    this.#unused.register(process, number)
    return process
  }

  deliver(to: RemoteProcess, envelope: Envelope): void {
    const call = envelope instanceof ActorCall ? envelope : undefined
    let content: Uint8Array
    try {
      if (!this.canSend()) throw endedError(to, this.absence, 'failed')
      if (!this.wire.hasRoom) throw fullError(this.program)
      content = this.#ports.codec.encode(envelope.content)
    } catch (error) {
      if (call !== undefined) call.fail(unsentError(error, `the call of \`${call.name}\` to`, to, 'failed'))
      else this.world.discard(envelope, to, `it cannot be sent: ${redactFailure(error)}`)
      return
    }
    const writer = this.wire.begin(call === undefined ? SIGNAL.message : SIGNAL.call)
    writer.u53(to.number)
    if (call === undefined) writer.u8(envelope.kind)
    else {
      writer.u32(this.wire.addCall(call, to))
      writer.u53(call.caller instanceof Process ? call.caller.number : 0)
    }
    writer.blob(encodeTrace(envelope.trace?.scope))
    writer.text(envelope.name)
    this.wire.send(content)
  }

  /**
   * Sends a request to the other program itself. Rejects with `UNREACHABLE`, `TIMEOUT`, or the error that the program
   * returns.
   */
  ask(question: Questions[keyof Questions], timeout: Millis = DEFAULT_TIMEOUT_MS): Promise<unknown> {
    if (!this.canSend()) return Promise.reject(lostError(this.program))
    return new Promise((resolve, reject) => {
      const content = this.#ports.codec.encode(question)
      const call = new ActorCall(question[0], question, resolve, reject)
      call.waitIn(this.world.deadlines, timeout)
      this.wire.sendAbout(SIGNAL.question, this.wire.addCall(call, undefined), content)
    })
  }

  /** Sends encoded news to the other program, if it is there. */
  tell(signal: number, news: Uint8Array): void {
    if (!this.wire.isOpen) return
    this.wire.begin(signal)
    this.wire.send(news)
  }

  /**
   * Handles a signal of the other program. Ignores a malformed one, which a faulty program may send: the connection
   * carries those of others too.
   */
  received(signal: Uint8Array): void {
    try {
      this.#handle(signal)
    } catch (error) {
      if (!isTroupeError(error, 'DATA_DAMAGED')) throw error
    }
  }

  #handle(signal: Uint8Array): void {
    const reader = new ByteReader(signal)
    const type = reader.u8()
    const number = readNumber(reader, type)
    const { wire, links } = this
    switch (type) {
      case SIGNAL.message:
        this.#message(number, reader)
        break
      case SIGNAL.call:
        this.#call(number, reader)
        break
      case SIGNAL.reply:
      case SIGNAL.failure:
        this.#answered(type, number, this.#value(reader))
        break
      case SIGNAL.missing:
        wire.missed(number)
        break
      case SIGNAL.abandoned:
        wire.abandoned(number, this.#value(reader))
        break
      case SIGNAL.monitor:
        links.monitored(number, reader.u32())
        break
      case SIGNAL.demonitor:
        links.demonitored(number)
        break
      case SIGNAL.down:
        links.down(number, this.#value(reader))
        break
      case SIGNAL.question:
        this.#ports.answer(wire.accept(number, '', this.#value(reader) as readonly unknown[]))
        break
      case SIGNAL.group:
      case SIGNAL.offer:
        this.#ports.heard(this, type, this.#value(reader))
        break
      default:
        // Ignore unknown types, which a program of a newer version may send.
        if (type < SIGNAL.exit || type > SIGNAL.broken) return
        links.received(type, number, this.process(reader.u53(), reader.text()), () => this.#value(reader))
    }
  }

  #answered(type: number, number: number, value: unknown): void {
    const call = this.wire.takeSent(number)?.call
    if (type === SIGNAL.reply) call?.reply(value)
    else call?.fail(value, 'handler')
  }

  #message(to: number, reader: ByteReader): void {
    const bytes = reader.remaining
    const kind = reader.u8()
    const trace = this.#trace(reader)
    const envelope = new Envelope(kind, reader.text(), this.#value(reader))
    envelope.trace = trace
    envelope.bytes = ENVELOPE_BYTES + bytes
    const near = this.#ports.exports.find(to)
    if (near !== undefined) near.deliver(envelope)
    else if (!envelope.isNotice) this.world.discard(envelope, FORGOTTEN, 'it has ended')
  }

  #call(to: number, reader: ByteReader): void {
    const near = this.#ports.exports.find(to)
    const number = reader.u32()
    const caller = this.#processes.get(reader.u53())?.deref()
    if (near !== undefined) {
      const trace = this.#trace(reader)
      const bytes = reader.remaining
      const call = this.wire.accept(number, reader.text(), this.#value(reader) as readonly unknown[], near)
      call.trace = trace
      call.bytes = ENVELOPE_BYTES + bytes
      call.caller = caller
      call.target = near
      // Only a caller that this program knows can be part of a deadlock with its actors. Its program ends the call.
      if (caller !== undefined) call.waitIn(this.world.deadlines, Number.POSITIVE_INFINITY)
      near.deliver(call)
      return
    }
    this.wire.sendAbout(SIGNAL.missing, number)
  }

  #trace(reader: ByteReader): EnvelopeTrace | undefined {
    const scope = decodeTrace(reader.blob())
    return scope && { scope, at: this.world.clock.now() }
  }

  #tidy(): void {
    if (!this.wire.isOpen && this.#closeTimer === undefined && this.#processes.size === 0) this.#ports.unused(this)
  }

  #value(reader: ByteReader): unknown {
    return this.#ports.codec.decode(reader.raw(reader.remaining))
  }

  canSend(): boolean {
    if (this.wire.isOpen) return true
    if (!this.#mayWait) return false
    this.#closeTimer ??= atDeadline(this.world, this.world.clock.now() + CLOSE_AFTER_MS, () => this.close())
    return true
  }
}
