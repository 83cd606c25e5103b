/**
 * Stores a document of Yjs as a set of its updates, which Yjs can apply in any order. The hash of an update is its name.
 * So a writer that has read an update may remove its name. The hash is not cryptographic: whoever can craft updates can
 * also delete the document's content.
 */

import { badArgument } from '../../../base/argument.ts'
import { hashBytes } from '../../../base/binary/hash.ts'
import { TroupeError } from '../../../base/error.ts'
import { below, type Crdt, type CrdtParts, type CrdtTarget, newestFirst } from './crdt.ts'

/** The parts of the package `yjs`, version 13, that Troupe uses. */
export interface YjsModule<Document> {
  /** The class of documents. */
  readonly Doc: new () => Document
  /** Changes a document by an update. */
  applyUpdate(doc: Document, update: Uint8Array): void
  /** Returns a whole document as one update. */
  encodeStateAsUpdate(doc: Document): Uint8Array
  /** Returns the insertions of an update. */
  decodeUpdate(update: Uint8Array): { readonly structs: readonly object[] }
  /** Returns the part of an update that a document with this state vector lacks. */
  diffUpdate(update: Uint8Array, stateVector: Uint8Array): Uint8Array
}

/** Changes a document of Yjs. */
export interface YjsDraft<Doc> {
  /** Adds an update, as a document's event `update` has it. Adding the same update again has no effect. */
  apply(update: Uint8Array): void
  /**
   * Merges a whole document into the stored one. If it was read with this type, it replaces the updates that it was read
   * from, which frees their room. Changes that others have made since then stay.
   */
  save(doc: Doc): void
}

/** Four hashes of 32 bits form a name. */
const SEEDS = [0x243f6a88, 0x85a308d3, 0x13198a2e, 0x03707344]
/** How many earlier saves of a document a save removes. A draft does not learn which of their writes have failed. */
const REMOVED_SAVES = 64
const NO_STATE = Uint8Array.of(0)

export function yjsOf<Doc extends object>(yjs: YjsModule<Doc>): Crdt<Doc, YjsDraft<Doc>> {
  if (typeof yjs?.Doc !== 'function' || typeof yjs.decodeUpdate !== 'function')
    throw badArgument('yjs', 'the module of Yjs 13', yjs, { remedy: "pass the result of `import * as Y from 'yjs'`" })
  /** The paths of the updates that each document contains. */
  const contained = new WeakMap<object, { readonly read: readonly string[]; readonly saved: readonly string[] }>()
  return {
    read(parts) {
      const items = parts.items.filter(({ path }) => path.startsWith(parts.path))
      const doc = documentOf(yjs, { ...parts, items })
      contained.set(doc, { read: items.map(({ path }) => path), saved: [] })
      return doc
    },
    draft: (target) => ({
      apply(update) {
        checkUpdate(yjs, update)
        store(target, update)
      },
      save(doc) {
        if (!(doc instanceof yjs.Doc)) throw badArgument('doc', 'a `Y.Doc` of the module that `crdt.yjs` has got', doc)
        const update = yjs.encodeStateAsUpdate(doc)
        const { read = [], saved = [] } = contained.get(doc) ?? {}
        for (const path of [...read, ...saved])
          if (path.startsWith(target.path)) target.steps.push({ type: 'remove', path })
        contained.set(doc, { read, saved: [...new Set(saved).add(store(target, update))].slice(-REMOVED_SAVES) })
      },
    }),
  }
}

/** Adds an update, and returns its path. */
function store({ steps, path: above, codec }: CrdtTarget, update: Uint8Array): string {
  const path = below(above, SEEDS.map((seed) => hashBytes(update, seed).toString(36)).join('.'))
  steps.push({ type: 'replace', path, value: codec.encode(new Uint8Array(update)) })
  return path
}

function documentOf<Doc>(yjs: YjsModule<Doc>, { items, codec }: CrdtParts): Doc {
  const doc = new yjs.Doc()
  try {
    // Apply the oldest first, because Yjs has to postpone an update whose base is missing.
    for (const { value } of newestFirst(items).toReversed()) yjs.applyUpdate(doc, codec.decode(value) as Uint8Array)
  } catch (cause) {
    const message =
      'the value has a part that Yjs cannot apply, because an update is damaged or the map was defined with another `merge`: use one definition everywhere, or delete the key and save an intact document'
    throw new TroupeError('CONFLICT', message, { cause })
  }
  return doc
}

/** Refuses bytes that Yjs cannot apply to any document, or that it would ignore. */
function checkUpdate<Doc>(yjs: YjsModule<Doc>, update: Uint8Array): void {
  const refusal = (cause?: unknown): TroupeError =>
    badArgument('update', 'an intact update of Yjs in its first format', update, {
      remedy:
        'pass the bytes of the event `update`, and convert those of `updateV2` with `Y.convertUpdateFormatV2ToV1`',
      cause,
    })
  if (!(update instanceof Uint8Array)) throw refusal()
  try {
    yjs.applyUpdate(new yjs.Doc(), update)
  } catch (cause) {
    throw refusal(cause)
  }
  if (yjs.decodeUpdate(update).structs.some((struct) => isImpossible(struct as Insertion))) throw refusal()
  // The second format begins like an update without insertions, and Yjs would ignore its rest.
  if (update[0] === 0 && yjs.diffUpdate(update, NO_STATE).length < update.length) throw refusal()
}

interface YjsId {
  readonly client: number
  readonly clock: number
}

/** The fields of Yjs's class `Item` that name other insertions. */
interface Insertion extends Partial<Record<'origin' | 'rightOrigin' | 'parent', YjsId | null>> {
  readonly id: YjsId
  readonly length: number
}

/**
 * Whether an insertion is empty, or builds on a later one of its own writer. Yjs would only notice that in a document
 * with the earlier insertions, so each read would fail.
 */
function isImpossible({ id, length, origin, rightOrigin, parent }: Insertion): boolean {
  return (
    length === 0 ||
    [origin, rightOrigin, parent].some((other) => other?.client === id.client && other.clock >= id.clock)
  )
}
