/** Lists all CRDT types for applications, as the object `crdt`. */

import {
  COUNTER,
  type CounterDraft,
  type Crdt,
  type CrdtFields,
  type FieldDrafts,
  type FieldValues,
  FLAG,
  type FlagDraft,
  type MapDraft,
  mapOf,
  objectOf,
  type RegisterDraft,
  registerOf,
  type SetDraft,
  type SetElement,
  setOf,
} from './crdt.ts'
import { type YjsDraft, type YjsModule, yjsOf } from './yjs.ts'

/**
 * Makes types of values that all nodes can change at once, even while they cannot reach each other. No change is lost:
 * they are merged.
 *
 * @example
 * const post = crdt.object({ title: crdt.register<string>(), likes: crdt.counter(), tags: crdt.set<string>() })
 * const posts = defineMap('posts', { consistency: 'eventual', merge: post })
 */
export const crdt: {
  /** A whole number to which everybody can add. It stays exact up to 2^47 (140 trillion). */
  readonly counter: () => Crdt<number, CounterDraft>
  /** Something that is on or off. */
  readonly flag: () => Crdt<boolean, FlagDraft>
  /** A set of texts, numbers, booleans or bigints. All nodes list its elements in the same order. */
  readonly set: <Element extends SetElement>() => Crdt<ReadonlySet<Element>, SetDraft<Element>>
  /** Any value that structured clone can copy. The newest one counts. */
  readonly register: <Value>() => Crdt<Value | undefined, RegisterDraft<Value>>
  /** A map from names to values of one type. */
  readonly map: <Value, Draft>(type: Crdt<Value, Draft>) => Crdt<ReadonlyMap<string, Value>, MapDraft<Draft>>
  /** An object whose fields have types of their own. */
  readonly object: <Fields extends CrdtFields>(fields: Fields) => Crdt<FieldValues<Fields>, FieldDrafts<Fields>>
  /** A document of Yjs, for texts and lists. Pass the module of your application: `import * as Y from 'yjs'`. */
  readonly yjs: <Doc extends object>(yjs: YjsModule<Doc>) => Crdt<Doc, YjsDraft<Doc>>
} = {
  counter: () => COUNTER,
  flag: () => FLAG,
  set: setOf,
  register: registerOf,
  map: mapOf,
  object: objectOf,
  yjs: yjsOf,
}
