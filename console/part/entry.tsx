/** The value of one key, and its editor. A write fails if somebody else has changed the key meanwhile. */

import type { VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import type { EntryItem } from '../../src/tool/server/schema/answer.ts'
import { type ApiError, call } from '../api/request.ts'
import { type Action, ActionButton } from './action.tsx'
import { announce } from './announce.tsx'
import { Failed, Missing } from './failure.tsx'
import { Value } from './value.tsx'

interface EntryProps {
  readonly map: string
  /** How programs define the map. */
  readonly kind: string
  /** Absent for a new key. */
  readonly entryKey?: string
  readonly close: () => void
}

export function Entry({ map, kind, entryKey, close }: EntryProps): VNode {
  const [entry, setEntry] = useState<EntryItem>()
  const [error, setError] = useState<ApiError>()
  const [isEditing, setIsEditing] = useState(entryKey === undefined)
  const load = (): void => {
    if (entryKey === undefined) return
    setError(undefined)
    call<EntryItem>('GET', 'value', { map, kind, key: entryKey }).then(setEntry, setError)
  }
  useEffect(load, [map, kind, entryKey])
  // The console cannot read a `crdt` value, and needs no revision to delete it.
  const deletable = kind === 'eventual' && entryKey !== undefined ? { key: entryKey, revision: '0' } : entry
  return (
    <section class="entry" aria-label="Value">
      <header class="head">
        <h2 class="name">{entryKey ?? 'New key'}</h2>
        <div class="buttons">
          {!isEditing && entry !== undefined && (
            <button type="button" onClick={() => setIsEditing(true)}>
              Edit
            </button>
          )}
          {!isEditing && deletable !== undefined && (
            <ActionButton action={deletionOf({ map, kind }, deletable, close)} />
          )}
          <button type="button" onClick={close}>
            Close
          </button>
        </div>
      </header>
      {isEditing ? (
        <Editor
          map={map}
          kind={kind}
          entry={entry}
          done={() => {
            setIsEditing(false)
            if (entryKey === undefined) close()
            load()
          }}
        />
      ) : entry === undefined ? (
        <Missing error={error} />
      ) : (
        <>
          <Value value={entry.value} />
          {entry.others !== undefined && (
            <p class="note">This is the newest of {entry.others.length + 1} values in conflict. Saving replaces all.</p>
          )}
          {kind !== 'eventual' && <p class="note">Revision {entry.revision}</p>}
        </>
      )}
    </section>
  )
}

function deletionOf(
  { map, kind }: Pick<EntryProps, 'map' | 'kind'>,
  { key, revision }: EntryItem,
  after: () => void,
): Action {
  return {
    label: 'Delete',
    question: 'Delete this key?',
    facts: { Map: map, Key: key },
    method: 'DELETE',
    path: 'value',
    query: { map, kind, key, ...conditionOf(kind, revision) },
    done: (changed) => (changed === 0 ? 'The key was not there any more.' : 'The key is deleted.'),
    isDangerous: true,
    after,
  }
}

/** An eventually consistent map has no revisions, and refuses a condition. */
function conditionOf(kind: string, ifRevision: string): { readonly ifRevision?: string } {
  return kind === 'eventual' ? {} : { ifRevision }
}

interface EditorProps {
  readonly map: string
  readonly kind: string
  readonly entry: EntryItem | undefined
  readonly done: () => void
}

function Editor({ map, kind, entry, done }: EditorProps): VNode {
  const [key, setKey] = useState(entry?.key ?? '')
  const [text, setText] = useState(entry === undefined ? '' : JSON.stringify(entry.value, null, 2))
  // Keep the revision of the text in the editor, even if a newer entry arrives.
  const [ifRevision] = useState(entry?.revision ?? '0')
  const [error, setError] = useState<ApiError>()
  const problem = problemOf(text)
  const save = async (): Promise<void> => {
    try {
      await call('PUT', 'value', { map, kind, key, ...conditionOf(kind, ifRevision) }, { body: text })
      announce(`${key} is saved.`)
      done()
    } catch (cause) {
      setError(cause as ApiError)
    }
  }
  return (
    <form
      class="editor"
      onSubmit={(event) => {
        event.preventDefault()
        void save()
      }}
    >
      {entry === undefined && (
        <label class="field">
          Key
          <input value={key} spellcheck={false} onInput={(event) => setKey(event.currentTarget.value)} />
        </label>
      )}
      <label class="field">
        Value as JSON
        <textarea rows={14} value={text} spellcheck={false} onInput={(event) => setText(event.currentTarget.value)} />
      </label>
      <p class="note" role={problem === undefined ? undefined : 'alert'}>
        {problem ?? `Writes ${key === '' ? 'the key' : `“${key}”`} in the map “${map}”.`}
      </p>
      {error !== undefined && <Failed error={error} />}
      <div class="buttons">
        <button type="submit" class="main" disabled={problem !== undefined || key === ''}>
          Save
        </button>
        <button type="button" onClick={done}>
          Cancel
        </button>
      </div>
    </form>
  )
}

function problemOf(text: string): string | undefined {
  if (text.trim() === '') return 'Enter a value, such as "text" or {"name": "Ann"}.'
  try {
    JSON.parse(text)
    return undefined
  } catch (error) {
    return `This is not JSON: ${(error as Error).message}`
  }
}
