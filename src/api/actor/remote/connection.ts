/** Everything between this program and another one: messages, calls, links and monitors of their actors. */

import { ByteReader } from '../../../base/binary/bytes.ts'
import { isTroupeError } from '../../../base/error.ts'
import { DEFAULT_TIMEOUT_MS, type Millis, type Timer } from '../../../base/time.ts'
import type { ValueCodec } from '../../../base/value/codec.ts'
import { atDeadline } from '../../../call/deadlines.ts'
import type { Peer } from '../../../contract/contract.ts'
import { decodeTrace, encodeTrace } from '../../../telemetry/trace/headers.ts'
import { Call } from '../process/call.ts'
import type { ExitReason } from '../process/exit-reason.ts'
import { LETTER_BYTES, Letter, type LetterTrace } from '../process/letter.ts'
import { Process } from '../process/process.ts'
import { endedError, type Monitor, type Target, type World } from '../process/target.ts'
import { Bonds } from './bonds.ts'
import { fullError, lostError, RemoteCalls, unsentError } from './calls.ts'
import type { Exports } from './exports.ts'
import { type Carrier, RemoteProcess } from './remote-process.ts'
import { type Questions, readNumber, readSender, SIGNAL, writeSender } from './signal.ts'
import { Wire } from './wire.ts'

/**
 * How long signals wait for a program that this one has not seen yet: a reference to an actor may arrive before the
 * news that the actor's program has joined.
 */
const PATIENCE_MS: Millis = 2000

/** Stands for an actor that has ended, and whose type this program no longer knows. */
const FORGOTTEN = { type: 'an actor' }

export interface ConnectionPorts {
  readonly world: World
  readonly codec: ValueCodec
  readonly exports: Exports
  /** Answers a call to this program itself, not to one of its actors. The content is one of {@link Questions}. */
  answer(call: Call): void
  /** Called when the other program has sent a signal about its groups, or about the definitions that it offers. */
  heard(from: Connection, signal: number, news: unknown): void
  /** Called when the other program is not there, and nothing refers to it any more. */
  unused(connection: Connection): void
}

export class Connection implements Carrier {
  readonly program: string
  readonly #ports: ConnectionPorts
  readonly #wire: Wire
  readonly #calls: RemoteCalls
  readonly #bonds: Bonds
  readonly #processes = new Map<number, WeakRef<RemoteProcess>>()
  /** Forgets the numbers of processes to which nothing refers any more. */
  readonly #unused: FinalizationRegistry<number>
  /**
   * The reason that callers get while signals cannot arrive: `'noproc'` for references to this program's own processes
   * that have ended.
   */
  readonly #absence: ExitReason
  /** Closes the connection if the program does not join in time. */
  #patience: Timer | undefined
  #mayWait: boolean

  constructor(program: string, ports: ConnectionPorts, absence: 'noconnection' | 'noproc' = 'noconnection') {
    this.program = program
    this.#ports = ports
    this.#wire = new Wire(ports.codec)
    this.#calls = new RemoteCalls(this.#wire, program)
    this.#bonds = new Bonds(this.#wire, ports.exports)
    this.#absence = absence
    this.#mayWait = absence === 'noconnection'
    this.#unused = new FinalizationRegistry((number) => {
      if (this.#processes.get(number)?.deref() === undefined) this.#processes.delete(number)
      this.#tidy()
    })
  }

  get world(): World {
    return this.#ports.world
  }

  get isOpen(): boolean {
    return this.#wire.isOpen
  }

  /** Whether further messages may wait for the other program. */
  get hasRoom(): boolean {
    return this.#wire.hasRoom
  }

  /** Called when the other program has joined. Sends the signals that wait for it. */
  open(peer: Peer): void {
    this.#patience?.cancel()
    this.#patience = undefined
    this.#mayWait = false
    this.#wire.open(peer)
  }

  /** Called when the other program has left. */
  close(reason: ExitReason = this.#absence): void {
    this.#patience?.cancel()
    this.#patience = undefined
    this.#mayWait = false
    this.#wire.close()
    this.#calls.lost(reason)
    this.#bonds.lost(reason)
    this.#tidy()
  }

  /** Sends waiting signals, because the other program can receive more. */
  advance(): void {
    this.#wire.advance()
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

  deliver(to: RemoteProcess, letter: Letter): void {
    const call = letter instanceof Call ? letter : undefined
    let content: Uint8Array
    try {
      if (!this.#canSend()) throw endedError(to, this.#absence, 'failed')
      if (!this.#wire.hasRoom) throw fullError(this.program)
      content = this.#wire.encode(letter.content)
    } catch (error) {
      if (call !== undefined) call.fail(unsentError(error, `the call of \`${call.name}\` to`, to, 'failed'))
      else this.world.discard(letter, to, error instanceof Error ? error.message : 'it cannot be sent')
      return
    }
    const writer = this.#wire.begin(call === undefined ? SIGNAL.letter : SIGNAL.call)
    writer.u53(to.number)
    if (call === undefined) writer.u8(letter.kind)
    else {
      writer.u32(this.#calls.begin(call, to))
      writer.u53(call.caller instanceof Process ? call.caller.number : 0)
    }
    writer.blob(encodeTrace(letter.trace?.scope))
    writer.text(letter.name)
    this.#wire.send(content)
  }

  /**
   * Sends a request to the other program itself. Rejects with `UNREACHABLE`, `TIMEOUT`, or the error that the program
   * returns.
   */
  ask(question: Questions[keyof Questions], timeout: Millis = DEFAULT_TIMEOUT_MS): Promise<unknown> {
    if (!this.#canSend()) return Promise.reject(lostError(this.program))
    return new Promise((resolve, reject) => {
      const content = this.#wire.encode(question)
      const call = new Call(question[0], question, resolve, reject)
      this.world.deadlines.add(call, timeout)
      this.#wire.begin(SIGNAL.question).u32(this.#calls.begin(call, undefined))
      this.#wire.send(content)
    })
  }

  /** Sends encoded news to the other program, if it is there. */
  tell(signal: number, news: Uint8Array): void {
    if (!this.isOpen) return
    this.#wire.begin(signal)
    this.#wire.send(news)
  }

  exit(to: RemoteProcess, from: Target | undefined, reason: ExitReason): void {
    if (!this.#canSend()) return
    const content = this.#wire.encodeReason(reason)
    const writer = this.#wire.begin(SIGNAL.exit)
    writer.u53(to.number)
    writeSender(writer, this.#ports.exports.add(from))
    this.#wire.send(content)
  }

  link(near: Target, far: RemoteProcess): void {
    if (this.#canSend()) this.#bonds.link(near, far)
    else near.linkBroken(far, this.#absence)
  }

  unlink(near: Target, far: RemoteProcess): void {
    this.#bonds.unlink(near, far)
  }

  breakLink(near: Target, far: RemoteProcess, reason: ExitReason): void {
    if (this.#canSend()) this.#bonds.breakLink(near, far, reason)
  }

  monitor(far: RemoteProcess, monitor: Monitor): void {
    if (this.#canSend()) this.#bonds.monitor(far, monitor)
    else monitor.down(this.#absence)
  }

  demonitor(monitor: Monitor): void {
    this.#bonds.demonitor(monitor)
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
    const calls = this.#calls
    switch (type) {
      case SIGNAL.letter:
        this.#letter(number, reader)
        break
      case SIGNAL.call:
        this.#call(number, reader)
        break
      case SIGNAL.reply:
        calls.replied(number, this.#value(reader))
        break
      case SIGNAL.failure:
        calls.failed(number, this.#value(reader))
        break
      case SIGNAL.missing:
        calls.missed(number)
        break
      case SIGNAL.abandoned:
        calls.abandoned(number, this.#value(reader))
        break
      case SIGNAL.monitor:
        this.#bonds.monitored(this.#ports.exports.find(number), reader.u32())
        break
      case SIGNAL.demonitor:
        this.#bonds.demonitored(number)
        break
      case SIGNAL.down:
        this.#bonds.down(number, this.#value(reader))
        break
      case SIGNAL.question:
        this.#ports.answer(calls.accept(number, '', this.#value(reader) as readonly unknown[]))
        break
      case SIGNAL.group:
      case SIGNAL.offer:
        this.#ports.heard(this, type, this.#value(reader))
        break
      default:
        this.#bond(type, number, reader)
    }
  }

  /** Handles links and exit signals. Ignores unknown types, which a program of a newer version may send. */
  #bond(type: number, to: number, reader: ByteReader): void {
    if (type < SIGNAL.exit || type > SIGNAL.broken) return
    const near = this.#ports.exports.find(to)
    const from = readSender(reader)
    const far = this.process(from.number, from.type)
    if (near === undefined) {
      if (type === SIGNAL.link) this.#bonds.refuse(to, far)
    } else if (type === SIGNAL.link) this.#bonds.linked(near, far)
    else if (type === SIGNAL.unlink) this.#bonds.unlinked(near, far)
    else if (type === SIGNAL.broken) this.#bonds.broken(near, far, this.#value(reader))
    else near.exit(from.number === 0 ? undefined : far, this.#value(reader))
  }

  #letter(to: number, reader: ByteReader): void {
    const bytes = reader.remaining
    const kind = reader.u8()
    const trace = this.#trace(reader)
    const letter = new Letter(kind, reader.text(), this.#value(reader))
    letter.trace = trace
    letter.bytes = LETTER_BYTES + bytes
    const near = this.#ports.exports.find(to)
    if (near !== undefined) near.deliver(letter)
    else if (!letter.isNotice) this.world.discard(letter, FORGOTTEN, 'it has ended')
  }

  #call(to: number, reader: ByteReader): void {
    const near = this.#ports.exports.find(to)
    const number = reader.u32()
    const caller = this.#processes.get(reader.u53())?.deref()
    if (near !== undefined) {
      const trace = this.#trace(reader)
      const bytes = reader.remaining
      const call = this.#calls.accept(number, reader.text(), this.#value(reader) as readonly unknown[], near)
      call.trace = trace
      call.bytes = LETTER_BYTES + bytes
      // Only a caller that this program knows can be part of a deadlock with its actors.
      if (caller !== undefined) this.world.deadlines.watch(call, caller, near)
      near.deliver(call)
      return
    }
    this.#wire.begin(SIGNAL.missing).u32(number)
    this.#wire.send()
  }

  #trace(reader: ByteReader): LetterTrace | undefined {
    const scope = decodeTrace(reader.blob())
    return scope && { scope, at: this.world.clock.now() }
  }

  #tidy(): void {
    if (!this.isOpen && this.#patience === undefined && this.#processes.size === 0) this.#ports.unused(this)
  }

  #value(reader: ByteReader): unknown {
    return this.#ports.codec.decode(reader.raw(reader.remaining))
  }

  /** Whether signals can be sent now, or may wait until the other program joins. */
  #canSend(): boolean {
    if (this.isOpen) return true
    if (!this.#mayWait) return false
    this.#patience ??= atDeadline(this.world, this.world.clock.now() + PATIENCE_MS, () => this.close())
    return true
  }
}
