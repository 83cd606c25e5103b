/** The present value of one key, and its editor. A write fails if somebody else has changed the key meanwhile. */

import type { VNode } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { EntryItem, TouchedAnswer } from '../../src/tool/server/schema/answer/maps.ts'
import { type Query, queryText } from '../address.ts'
import { renew, useLive } from '../api/live.ts'
import { ApiError, call, isInDoubt } from '../api/request.ts'
import { jsonProblem, jsonText } from '../json.ts'
import { duration } from '../time.ts'
import { type Action, ActionButton } from './action.tsx'
import { announce } from './announce.tsx'
import { Button, useChange } from './button.tsx'
import { type Expiry, ExpiryField, expiryQuery, firstChoice } from './expiry-field.tsx'
import { Failed, Missing } from './failure.tsx'
import { Empty } from './text.tsx'
import { Value } from './value.tsx'

interface EntryProps {
  readonly map: string
  /** How programs define the map. */
  readonly kind: string
  /** Absent for a new key. */
  readonly entryKey?: string
  readonly close: () => void
}

type Place = { readonly map: string; readonly kind: string; readonly key: string }

export function Entry({ map, kind, entryKey, close }: EntryProps): VNode {
  const place = { map, kind, key: entryKey ?? '' }
  const get = `value?${queryText(place)}`
  const { answer: entry, error, isKept } = useLive<EntryItem>(entryKey === undefined ? undefined : get)
  const [isEditing, setIsEditing] = useState(entryKey === undefined)
  const isGone = error?.code === 'NOT_FOUND'
  // The console cannot read a `crdt` value, and needs no revision to delete it.
  const isDeletable = entry !== undefined || (kind === 'eventual' && error?.code === 'CONFLICT')
  const done = (): void => {
    setIsEditing(false)
    if (entryKey === undefined) close()
    else renew(get)
  }
  return (
    <section class="entry" aria-label="Value">
      <header class="head">
        <h2 class="name">{entryKey ?? 'New key'}</h2>
        <div class="buttons">
          {!isEditing && entry !== undefined && (
            <Button
              need={['write', 'map', map]}
              obstacle={isKept && 'The value is loading.'}
              press={() => setIsEditing(true)}
            >
              Edit
            </Button>
          )}
          <ActionButton isHidden={isEditing || !isDeletable} action={deletionOf(place, entry, close)} />
          <button type="button" onClick={close}>
            Close
          </button>
        </div>
      </header>
      {isEditing && <Editor place={place} entry={entry} done={done} />}
      {!isEditing && (entry !== undefined || isGone) && <Present kind={kind} entry={entry} />}
      {!isEditing && entry === undefined && !isGone && <Missing error={error} />}
    </section>
  )
}

function Present({ kind, entry }: { readonly kind: string; readonly entry: EntryItem | undefined }): VNode {
  if (entry === undefined) return <Empty>The map does not have this key. It may have been deleted, or expired.</Empty>
  const { value, others, ttl, revision } = entry
  return (
    <>
      <Value value={value} />
      {others && <p class="note">This is the newest of {others.length + 1} values in conflict. Saving replaces all.</p>}
      {ttl !== undefined && <p class="note">Expires in {duration(ttl)}</p>}
      {kind !== 'eventual' && <p class="note">Revision {revision}</p>}
    </>
  )
}

function deletionOf(place: Place, entry: EntryItem | undefined, after: () => void): Action {
  return {
    label: 'Delete',
    question: 'Delete this key?',
    facts: { Map: place.map, Key: place.key },
    method: 'DELETE',
    path: 'value',
    right: 'write',
    query: { ...place, ...(entry && conditionOf(place, entry)) },
    done: (changed) => (changed === 0 ? 'The key was not there any more.' : 'The key is deleted.'),
    ...(entry && { conflict: 'The key has changed, or is gone. Close this dialog, and look.' }),
    isDangerous: true,
    after,
  }
}

/** Names the entry that the user has seen. An eventually consistent map has contexts in the place of revisions. */
function conditionOf({ kind }: Place, seen: EntryItem | undefined): Query {
  return kind === 'eventual' ? { ifContext: seen?.context ?? 'none' } : { ifRevision: seen?.revision ?? '0' }
}

interface EditorProps {
  /** Its key is empty for a new one. */
  readonly place: Place
  readonly entry: EntryItem | undefined
  readonly done: () => void
}

function Editor({ place: given, entry, done }: EditorProps): VNode {
  const [key, setKey] = useState(given.key)
  const place = { ...given, key }
  // Keep the entry from which the text has come, even if a newer one arrives.
  const [opened] = useState(entry)
  const [text, setText] = useState(textOf(opened))
  const first = firstChoice(place.kind, opened)
  const [chosen, setExpiry] = useState<Expiry>({ choice: first, text: '' })
  /** The entry that another writer has stored under the key. */
  const [rival, setRival] = useState<{ readonly key: string; readonly entry: EntryItem | undefined }>()
  const form = useRef<HTMLFormElement>(null)
  useLayoutEffect(() => form.current?.querySelector<HTMLElement>('input, textarea')?.focus(), [])
  const { isBusy, error, run } = useChange()
  const isContested = rival?.key === key
  const seen = isContested ? rival.entry : opened
  // A key that has expired meanwhile has no expiry to keep, and must not stay for ever.
  const offered = first === 'keep' && seen?.ttl === undefined ? 'after' : first
  const expiry = chosen.choice === first ? { ...chosen, choice: offered } : chosen
  const problem = key === '' ? 'Enter a key.' : problemOf(text, expiry)
  const save = async (): Promise<void> => {
    try {
      await write(place, { seen, text, expiry })
    } catch (cause) {
      if ((cause as ApiError).code !== 'CONFLICT') throw cause
      const present = await read(place)
      if (queryText(conditionOf(place, present)) === queryText(conditionOf(place, seen))) throw cause
      // After a lost answer, the rival may be the user's own write.
      if (!(error && isInDoubt(error) && text !== textOf(opened) && textOf(present) === jsonText(JSON.parse(text), 2)))
        return setRival({ key, entry: present })
    }
    announce(`${key} is saved.`)
    done()
  }
  return (
    <form
      ref={form}
      class="editor"
      onSubmit={(event) => {
        event.preventDefault()
        run(save)
      }}
    >
      {given.key === '' && (
        <label class="field">
          Key
          <input value={key} spellcheck={false} onInput={(event) => setKey(event.currentTarget.value)} />
        </label>
      )}
      <label class="field">
        Value as JSON
        <textarea rows={14} value={text} spellcheck={false} onInput={(event) => setText(event.currentTarget.value)} />
      </label>
      {place.kind !== 'paxos' && <ExpiryField expiry={expiry} first={offered} change={setExpiry} />}
      <p class="note" role={problem === undefined ? undefined : 'alert'}>
        {problem ?? `Writes “${key}” in the map “${place.map}”.`}
      </p>
      <Refusal kind={place.kind} error={error} rival={isContested ? rival : undefined} />
      <div class="buttons">
        <Button need={['write', 'map', place.map]} obstacle={problem} isBusy={isBusy} look="main">
          {isContested ? 'Overwrite' : 'Save'}
        </Button>
        <button type="button" disabled={isBusy} onClick={done}>
          Cancel
        </button>
      </div>
    </form>
  )
}

interface RefusalProps {
  readonly kind: string
  readonly error: ApiError | undefined
  readonly rival: { readonly entry: EntryItem | undefined } | undefined
}

function Refusal({ kind, error, rival }: RefusalProps): VNode {
  return (
    <div role="alert">
      {error !== undefined && <Failed error={error} />}
      {error !== undefined && isInDoubt(error) && <p class="note">It may have been saved. It is safe to save again.</p>}
      {rival !== undefined && (
        <>
          <Failed
            error={{ code: 'CONFLICT', message: 'Somebody else has changed this key, so your text is not saved. Now:' }}
          />
          <Present kind={kind} entry={rival.entry} />
        </>
      )}
    </div>
  )
}

function textOf(entry: EntryItem | undefined): string {
  return jsonText(entry?.value, 2)
}

function read(place: Place): Promise<EntryItem | undefined> {
  return call<EntryItem>('GET', 'value', place).catch((error: ApiError) =>
    error.code === 'NOT_FOUND' ? undefined : Promise.reject(error),
  )
}

interface Edit {
  readonly seen: EntryItem | undefined
  readonly text: string
  readonly expiry: Expiry
}

async function write(place: Place, { seen, text, expiry }: Edit): Promise<void> {
  const query = { ...place, ...expiryQuery(expiry), ...conditionOf(place, seen) }
  const isNewEnd = expiry.choice === 'after' || (expiry.choice === 'never' && seen?.ttl !== undefined)
  if (!isNewEnd || text !== textOf(seen)) return call('PUT', 'value', query, { body: text })
  // A touch leaves the stored value as it is, and also the other values in conflict.
  const { changed } = await call<TouchedAnswer>('POST', 'value/touch', query)
  if (changed === 0) throw new ApiError('CONFLICT', 'The key is not there any more.')
}

function problemOf(text: string, expiry: Expiry): string | undefined {
  if (expiryQuery(expiry) === undefined) return 'Enter a time to live with its unit, such as 45s, 30m, 12h or 7d.'
  return jsonProblem(text)
}
