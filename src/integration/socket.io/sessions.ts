/**
 * Keeps the session of each socket in a map, for connection state recovery. Socket.IO asks for that only at a
 * disconnection. This class also does it while the socket is connected, so that sessions outlast a crash.
 */

import { createHash } from 'node:crypto'
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import type { Session } from 'socket.io-adapter'
import { defineMap, type TroupeMap } from '../../api/data/map/map.ts'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import { isTransient, LONG_PAUSES, retryDelay } from '../../call/retry.ts'
import type { Revision } from '../../contract/contract.ts'
import { lossCheckOf } from '../warn.ts'
import type { Bus, Place } from './bus.ts'
import { pack, unpack } from './format.ts'
import { type PacketHistory, readStamp, type Stamp } from './history.ts'
import type { Settings } from './options.ts'
import { awayMsOf, type IoServer, type IoSocket, pongMsOf } from './server.ts'

/** The most characters of a session's state. */
const MOST_STATE = 256 * 1024

/** The value of a session's key. */
interface Stored {
  readonly nsp: string
  readonly sid: string
  /** The server that has the socket; `''` after the disconnection. */
  readonly owner: string
  /** The client has all broadcasts before this place, even if its last event is much older. */
  readonly floor: Place
  /** The packed rooms and data; `''` for a session that cannot be recovered. */
  readonly state: string
}

/** The session of a socket of this server. */
interface Kept {
  readonly key: string
  stored: Stored
  /** Undefined while it is unknown. */
  revision: Revision | undefined
  /** Set while the socket is connected. */
  socket?: IoSocket | undefined
  /** Set from the recovery until the socket connects. */
  stamp?: Stamp | undefined
  /** The server's place at the last pong. The next pong proves that the client has all that was sent until then. */
  placeAtPong: Place
  isDue: boolean
  saving?: Promise<void> | undefined
}

export interface SessionParts {
  readonly settings: Settings
  readonly server: IoServer
  readonly bus: Bus
  readonly history: PacketHistory
  /** Resolves when the owner has stored the final state of a session, or has left. */
  release(nsp: string, key: string, owner: string): Promise<unknown>
}

export class SocketSessions {
  readonly #losses = lossCheckOf('troupe/socket.io')
  readonly #parts: SessionParts
  readonly #map: TroupeMap<Stored>
  /** The sessions by the ids of their sockets, until their final state is stored. */
  readonly #kept = new Map<string, Kept>()
  readonly #byKey = new Map<string, Kept>()
  readonly #connections = new WeakMap<object, Set<Kept>>()

  constructor(parts: SessionParts) {
    this.#parts = parts
    this.#map = parts.settings.troupe.map(defineMap<Stored>(parts.settings.topic.name))
  }

  /** Notes that a socket has connected, or has changed its rooms. A socket that has recovered gets its missed events. */
  changed(socket: IoSocket): void {
    const { bus, history } = this.#parts
    const { id: sid, pid, nsp } = socket
    if (pid === undefined) return
    const kept = this.#kept.get(sid) ?? {
      key: keyOf(pid),
      stored: { nsp: nsp.name, sid, owner: bus.id, floor: bus.place, state: '' },
      revision: 0n,
      placeAtPong: bus.place,
      isDue: true,
    }
    if (kept.stored.owner === '') return
    if (kept.socket === undefined) this.#follow(kept, socket)
    const { stamp } = kept
    kept.stamp = undefined
    // Sending them only now leaves no gap to later events, and sends none to a client that a middleware refuses.
    if (stamp !== undefined && stamp.place < history.start) socket.conn.close(true)
    else if (stamp !== undefined)
      for (const packet of history.missed(stamp, nsp.name, socket.rooms, bus)) socket.packet(packet)
    this.#save(kept)
  }

  /** Notes that a socket is gone. A second call for it has no effect. */
  ended(sid: string, isRecoverable: boolean): void {
    const kept = this.#kept.get(sid)
    if (kept === undefined || kept.stored.owner === '') return
    if (kept.socket !== undefined) {
      this.#connections.get(kept.socket.conn)?.delete(kept)
      kept.stored = { ...kept.stored, state: isRecoverable ? this.#stateOf(kept.socket) : '' }
    }
    kept.stored = { ...kept.stored, owner: '' }
    kept.socket = undefined
    kept.isDue = true
    this.#save(kept)
  }

  /** Closes a socket whose client has connected again before this server noticed the loss. */
  async release(nsp: string, key: string): Promise<void> {
    const kept = this.#byKey.get(key)
    if (kept?.stored.nsp !== nsp) return
    const { socket } = kept
    socket?._onclose('transport close')
    socket?.conn.close(true)
    await kept.saving
  }

  /** Takes over a session. Resolves with undefined unless this server has all events that the client has missed. */
  async restore(nsp: string, pid: string, offset: string): Promise<Session | undefined> {
    const { bus, history } = this.#parts
    const given = readStamp(offset)
    if (given === undefined) return undefined
    const key = keyOf(pid)
    let found = await this.#map.get(key)
    // The client's server may still be writing a new session.
    const owner = found?.value.owner ?? given.server
    if (owner !== '') {
      await (owner === bus.id ? this.release(nsp, key) : this.#parts.release(nsp, key, owner))
      found = await this.#map.get(key)
    }
    if (found?.value.nsp !== nsp) return undefined
    await bus.sync()
    const { sid, state, floor } = found.value
    await this.#kept.get(sid)?.saving
    let { place } = given
    if (place < floor) place = floor
    if (place < history.start || place > bus.place || this.#kept.has(sid)) return undefined
    const stored = { ...found.value, owner: bus.id, floor: place }
    const { revision } = await this.#map.set(key, stored, { ifRevision: found.revision, ttl: this.#ttlOf(stored) })
    this.#add({ key, stored, revision, stamp: { ...given, place }, placeAtPong: place, isDue: false })
    return { ...(unpack(state) as Pick<Session, 'rooms' | 'data'>), sid, pid, missedPackets: [] }
  }

  /** Resolves when the present state of all sessions is stored. */
  async flush(): Promise<void> {
    await Promise.all(Array.from(this.#kept.values(), async ({ saving }) => saving))
  }

  #add(kept: Kept): void {
    this.#kept.set(kept.stored.sid, kept)
    this.#byKey.set(kept.key, kept)
  }

  /** Looks for changes of `socket.data` after each packet of the client, because nothing announces them. */
  #follow(kept: Kept, socket: IoSocket): void {
    const all = this.#connections.get(socket.conn) ?? new Set()
    kept.socket = socket
    this.#add(kept)
    all.add(kept)
    if (this.#connections.has(socket.conn)) return
    this.#connections.set(socket.conn, all)
    socket.conn.on('packet', ({ type }) => {
      for (const each of all) {
        if (type === 'pong') {
          each.stored = { ...each.stored, floor: each.placeAtPong }
          each.placeAtPong = this.#parts.bus.place
          each.isDue = true
        }
        this.#save(each)
      }
    })
  }

  #save(kept: Kept): void {
    kept.saving ??= this.#saveChanges(kept)
  }

  async #saveChanges(kept: Kept): Promise<void> {
    const { bus, settings } = this.#parts
    await nextTurn()
    await bus.ready
    // After this time, the key has expired.
    const until = performance.now() + this.#ttlOf({ owner: bus.id })
    for (let failures = 0; ;) {
      const state = kept.socket === undefined ? kept.stored.state : this.#stateOf(kept.socket)
      if (!kept.isDue && state === kept.stored.state) break
      kept.stored = { ...kept.stored, state }
      kept.isDue = false
      try {
        await this.#write(kept)
      } catch (error) {
        kept.revision = undefined
        kept.isDue = true
        if (isTroupeError(error, 'CONFLICT')) continue
        if (settings.troupe.signal.aborted) break
        settings.report(error)
        if (!isTransient(error) || performance.now() > until) break
        await sleep(retryDelay(bus, failures++, LONG_PAUSES), undefined, { ref: false })
      }
    }
    kept.saving = undefined
    if (kept.stored.owner !== '') return
    this.#kept.delete(kept.stored.sid)
    this.#byKey.delete(kept.key)
  }

  async #write(kept: Kept): Promise<void> {
    const { bus } = this.#parts
    const { key, stored } = kept
    // The next owner must find this server's broadcasts in the topic, or it would send some of them again.
    if (stored.owner === '') await bus.sync()
    if (kept.revision === undefined) {
      const found = await this.#map.get(key)
      if (found !== undefined && found.value.owner !== bus.id) return
      kept.revision = found?.revision ?? 0n
    }
    const ifRevision = kept.revision
    if (stored.state === '') {
      if (ifRevision !== 0n) await this.#map.delete(key, { ifRevision })
      kept.revision = 0n
      return
    }
    // A socket that has connected while the server started has no place yet.
    const value = { ...stored, floor: stored.floor === 0n ? bus.start : stored.floor }
    kept.revision = (await this.#map.set(key, value, { ifRevision, ttl: this.#ttlOf(value) })).revision
  }

  #ttlOf({ owner }: Pick<Stored, 'owner'>): Millis {
    const { server } = this.#parts
    return Math.max(1, (awayMsOf(server) ?? 0) + (owner === '' ? 0 : pongMsOf(server)))
  }

  #stateOf({ rooms, data }: IoSocket): string {
    try {
      const state = pack({ rooms: [...rooms], data }, this.#losses, false)
      if (state.length <= MOST_STATE) return state
      throw new TroupeError(
        'TOO_LARGE',
        'a socket with more than 256 KiB of rooms and `data` cannot recover: keep less there',
      )
    } catch (error) {
      this.#parts.settings.report(error)
      return ''
    }
  }
}

/** Hides the secret of a client, with which each reader of the map could take over its session. */
function keyOf(pid: string): string {
  return createHash('sha256').update(pid).digest('base64url')
}
