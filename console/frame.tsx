/** The frame around all pages: navigation, the state of the connection, and switches. */

import type { ComponentChildren, VNode } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import type { ClusterAnswer } from '../src/tool/server/schema/answer/cluster.ts'
import { address, linkTo } from './address.ts'
import { type Ability, useEngineHas } from './api/engine.ts'
import { freshAt, isLost, isStreaming, outages, useLive } from './api/live.ts'
import { forgetToken, user } from './api/token.ts'
import { announce, LiveRegion } from './part/announce.tsx'
import { scheme } from './part/chart.tsx'
import { Notices } from './part/notices.tsx'
import { summaryOf } from './summary.ts'
import { duration, fullTime, timeText, type Zone, zone } from './time.ts'

/** Each page by its name in the address, with the pages of single items, such as `queue` for `queues`. */
const PAGES: readonly (readonly [page: string, title: string, ...singles: string[]])[] = [
  ['overview', 'Overview', 'node'],
  ['queues', 'Queues', 'queue', 'message'],
  ['maps', 'Maps', 'map'],
  ['topics', 'Topics', 'topic'],
  ['workflows', 'Workflows', 'run'],
  ['entities', 'Entities', 'entity'],
  ['locks', 'Locks'],
  ['actors', 'Actors'],
  ['traces', 'Traces', 'trace'],
  ['logs', 'Logs'],
  ['audit', 'Audit'],
]
/** The ability of the engine without which a page has nothing to show. */
const NEEDS: Readonly<Record<string, Ability>> = {
  queues: 'queues.list',
  maps: 'maps',
  topics: 'topics.list',
  workflows: 'workflows',
  entities: 'workflows',
  locks: 'locks',
  actors: 'actors',
  logs: 'nodes',
}
/** How long a state must last until screen readers announce it, because a failover passes through several states. */
const SETTLED_MS = 2_500

export function Frame({ children }: { readonly children: ComponentChildren }): VNode {
  const { answer } = useLive<ClusterAnswer>('cluster')
  const errors = answer?.problems.filter(({ severity }) => severity === 'error').length ?? 0
  useEffect(() => {
    document.title = `${errors > 0 ? `(${errors}) ` : ''}${answer?.cluster ?? 'Troupe'}`
    return () => {
      document.title = 'Troupe'
    }
  }, [errors, answer?.cluster])
  useAnnouncements(answer)
  return (
    <>
      <button type="button" class="skip" onClick={() => document.getElementById('content')?.focus()}>
        Skip to the content
      </button>
      <header class="side">
        <a class="brand" href={linkTo('overview')}>
          <Logo />
          <span>
            Troupe
            <small>{answer?.cluster}</small>
          </span>
        </a>
        <Navigation problems={answer?.problems.length ?? 0} />
        <div class="switches">
          <Freshness />
          <Switches />
        </div>
      </header>
      <main id="content" tabIndex={-1} class={isLost.value ? 'old' : ''}>
        <Notices cluster={answer} />
        {children}
      </main>
      <LiveRegion />
    </>
  )
}

function Logo(): VNode {
  return (
    <svg viewBox="0 0 32 32" width="26" height="26" aria-hidden="true">
      <circle cx="16" cy="10.5" r="6" />
      <circle cx="9.5" cy="21.5" r="6" />
      <circle cx="22.5" cy="21.5" r="6" />
    </svg>
  )
}

function Navigation({ problems }: { readonly problems: number }): VNode {
  const { page } = address.value
  const has = useEngineHas()
  const shown = PAGES.filter(([name]) => NEEDS[name] === undefined || has(NEEDS[name]))
  return (
    <nav aria-label="Pages">
      <ul>
        {shown.map(([name, title, ...singles]) => (
          <li key={name}>
            <a href={linkTo(name)} aria-current={page === name ? 'page' : singles.includes(page) ? 'true' : undefined}>
              {title}
              {name === 'overview' && problems > 0 && (
                <span class="badge">
                  {problems}
                  <span class="unseen"> {problems === 1 ? 'problem' : 'problems'}</span>
                </span>
              )}
            </a>
          </li>
        ))}
      </ul>
    </nav>
  )
}

/** Says how old the data is. */
function Freshness(): VNode {
  const now = useNow()
  const at = freshAt.value
  const age = now - at
  if (at === 0) return <p class="fresh">Connecting…</p>
  const { text, zone } = timeText(at)
  if (isLost.value) {
    return (
      <p class="fresh old">
        <b>No answer for {duration(Math.floor(age / 1000) * 1000)}</b>
        Data of {text} {zone}
      </p>
    )
  }
  return (
    <p class={outages.value.length > 0 ? 'fresh old' : 'fresh'} title={fullTime(at)}>
      <b>{outages.value.length > 0 ? 'Partly old' : isStreaming.value ? 'Live' : 'Every 2 s'}</b>
      {text} {zone}
    </p>
  )
}

function Switches(): VNode {
  const [look, setLook] = useState(localStorage.getItem('troupe-look') ?? '')
  useEffect(() => {
    document.documentElement.style.colorScheme = look === '' ? 'light dark' : look
    localStorage.setItem('troupe-look', look)
    scheme.value += 1
  }, [look])
  return (
    <>
      <label class="pick">
        Times
        <select value={zone.value} onChange={(event) => (zone.value = event.currentTarget.value as Zone)}>
          <option value="local">Local</option>
          <option value="UTC">UTC</option>
        </select>
      </label>
      <label class="pick">
        Colours
        <select value={look} onChange={(event) => setLook(event.currentTarget.value)}>
          <option value="">System</option>
          <option value="light">Light</option>
          <option value="dark">Dark</option>
        </select>
      </label>
      {user === undefined ? (
        <button type="button" class="plain" onClick={forgetToken}>
          Forget the token
        </button>
      ) : (
        <p class="fresh">Logged in as {user.name}</p>
      )}
    </>
  )
}

function useNow(): number {
  const [now, setNow] = useState(Date.now())
  useEffect(() => {
    const timer = setInterval(() => setNow(Date.now()), 1_000)
    return () => clearInterval(timer)
  }, [])
  return Math.max(now, freshAt.value)
}

function useAnnouncements(answer: ClusterAnswer | undefined): void {
  const told = useRef<string>(undefined)
  const state = answer === undefined ? undefined : summaryOf(answer)
  useEffect(() => {
    if (state === undefined) return
    // Do not announce the first state, because a screen reader reads it with the page.
    told.current ??= state
    const timer = setTimeout(() => {
      if (told.current !== state) announce(state)
      told.current = state
    }, SETTLED_MS)
    return () => clearTimeout(timer)
  }, [state])
}
