/**
 * Stores a document of Yjs as a set of its updates, which Yjs can apply in any order. The hash of an update is its name.
 * So a name always stands for the same content, and a writer that has this content may remove it.
 */

import { badArgument } from '../base/argument.ts'
import { TroupeError } from '../base/error.ts'
import { hashBytes } from '../base/hash.ts'
import { below, type Crdt, type CrdtParts, type CrdtTarget, newestFirst } from './crdt.ts'

/** The parts of the package `yjs`, version 13, that Troupe uses. */
export interface YjsModule<Document> {
  /** The class of documents. */
  readonly Doc: new () => Document
  /** Changes a document by an update. */
  applyUpdate(doc: Document, update: Uint8Array): void
  /** Returns a whole document as one update. */
  encodeStateAsUpdate(doc: Document): Uint8Array
  /** Returns the part of an update that a document with this state vector lacks. */
  diffUpdate(update: Uint8Array, stateVector: Uint8Array): Uint8Array
}

/** Changes a document of Yjs. */
export interface YjsDraft<Doc> {
  /** Adds an update, as a document's event `update` has it. Adding the same update again has no effect. */
  apply(update: Uint8Array): void
  /**
   * Merges a whole document into the stored one. If it comes from `get`, it replaces the updates from which it was read,
   * which frees their room. Changes that others have made since then stay.
   */
  save(doc: Doc): void
}

/** Four hashes of 32 bits form a name. */
const SEEDS = [0x243f6a88, 0x85a308d3, 0x13198a2e, 0x03707344]
/** How many saves of a document try to remove the same updates. A draft does not learn whether its write has failed. */
const REMOVALS = 4
const NO_STATE = Uint8Array.of(0)

export function yjsOf<Doc extends object>(yjs: YjsModule<Doc>): Crdt<Doc, YjsDraft<Doc>> {
  if (typeof yjs?.Doc !== 'function' || typeof yjs.diffUpdate !== 'function')
    throw badArgument('yjs', 'the module of Yjs 13', yjs, { remedy: "pass the result of `import * as Y from 'yjs'`" })
  /** The paths of the updates that each document contains: those of its read, and of its last saves. */
  const contained = new WeakMap<Doc, readonly (readonly string[])[]>()
  return {
    read(parts) {
      const items = parts.items.filter(({ path }) => path.startsWith(parts.path))
      const doc = documentOf(yjs, { ...parts, items })
      contained.set(doc, [items.map(({ path }) => path)])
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
        const paths = contained.get(doc) ?? []
        for (const path of paths.flat()) if (path.startsWith(target.path)) target.steps.push({ type: 'remove', path })
        contained.set(doc, [...paths, [store(target, update)]].slice(-REMOVALS))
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
    // Yjs is much faster if an update follows those that it builds on.
    for (const { value } of newestFirst(items).toReversed()) yjs.applyUpdate(doc, codec.decode(value) as Uint8Array)
  } catch (cause) {
    const message =
      'the value has a part that Yjs cannot apply, perhaps because the map was defined with another `merge`: use one definition everywhere, or delete the key'
    throw new TroupeError('CONFLICT', message, { cause })
  }
  return doc
}

/** Refuses bytes that would fail each later read, or that Yjs would ignore. */
function checkUpdate<Doc>(yjs: YjsModule<Doc>, update: Uint8Array): void {
  const refusal = (cause?: unknown): TroupeError =>
    badArgument('update', 'an update of Yjs in its first format', update, {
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
  // The second format begins like an update without insertions, and Yjs would ignore its rest.
  if (update[0] === 0 && yjs.diffUpdate(update, NO_STATE).length < update.length) throw refusal()
}
