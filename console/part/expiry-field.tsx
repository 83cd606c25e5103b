/** The field of the editor that says when a key expires. */

import type { VNode } from 'preact'
import type { EntryItem } from '../../src/tool/server/schema/answer/maps.ts'
import type { Query } from '../address.ts'
import { parseDuration } from '../time.ts'

export interface Expiry {
  /** `default`: the key gets the `ttl` of its map. `keep`: it keeps its expiry. `after`: it gets the duration in `text`. */
  readonly choice: 'default' | 'keep' | 'never' | 'after'
  readonly text: string
}

/** Returns the choice that leaves the expiry of a key as it is. Paxos maps have no expiry, and refuse the other choices. */
export function firstChoice(kind: string, entry: EntryItem | undefined): Expiry['choice'] {
  if (entry === undefined || kind === 'paxos') return 'default'
  return entry.ttl === undefined ? 'never' : 'keep'
}

/** Returns the parameters of a write with this expiry; undefined if the text is no duration. */
export function expiryQuery({ choice, text }: Expiry): Query | undefined {
  if (choice !== 'after') return { default: {}, keep: { keepTtl: true }, never: { ttl: 'never' } }[choice]
  const ttl = parseDuration(text)
  return ttl ? { ttl } : undefined
}

interface ExpiryFieldProps {
  readonly expiry: Expiry
  /** The choice with which the editor has opened. */
  readonly first: Expiry['choice']
  readonly change: (expiry: Expiry) => void
}

export function ExpiryField({ expiry, first, change }: ExpiryFieldProps): VNode {
  return (
    <>
      <label class="field">
        Expires
        <select
          value={expiry.choice}
          onChange={(event) => change({ ...expiry, choice: event.currentTarget.value as Expiry['choice'] })}
        >
          {first === 'default' && <option value="default">As the map defines</option>}
          {first === 'keep' && <option value="keep">As before</option>}
          <option value="never">Never</option>
          <option value="after">After a time</option>
        </select>
      </label>
      {expiry.choice === 'after' && (
        <label class="field">
          Time to live
          <input
            value={expiry.text}
            placeholder="30m"
            spellcheck={false}
            onInput={(event) => change({ ...expiry, text: event.currentTarget.value })}
          />
        </label>
      )}
    </>
  )
}
