/** The web console: shows the pages that the address names. */

import '@fontsource-variable/ibm-plex-sans'
import '@fontsource/ibm-plex-mono/400.css'
import './style/base.css'
import './style/frame.css'
import './style/table.css'
import './style/part.css'
import './style/page.css'
import './style/workflow.css'
import { type ComponentType, render, type VNode } from 'preact'
import { useEffect } from 'preact/hooks'
import { address, subjectOf } from './address.ts'
import { notText } from './api/request.ts'
import { refusal, token } from './api/token.ts'
import { Frame } from './frame.tsx'
import { ActorsPage } from './page/actors.tsx'
import { AuditPage } from './page/audit.tsx'
import { FirstPage } from './page/engine.tsx'
import { EntitiesPage } from './page/entities.tsx'
import { EntityPage } from './page/entity.tsx'
import { LocksPage } from './page/locks.tsx'
import { LogsPage } from './page/logs.tsx'
import { MapsPage } from './page/maps.tsx'
import { MessagePage } from './page/message.tsx'
import { NamedMapPage } from './page/named-map.tsx'
import { NodePage } from './page/node.tsx'
import { QueuePage } from './page/queue.tsx'
import { QueuesPage } from './page/queues.tsx'
import { RunPage } from './page/run.tsx'
import { SignInPage } from './page/sign-in.tsx'
import { TopicPage } from './page/topic.tsx'
import { TopicsPage } from './page/topics.tsx'
import { TracePage } from './page/trace.tsx'
import { TracesPage } from './page/traces.tsx'
import { WorkflowsPage } from './page/workflows.tsx'
import { Failed } from './part/failure.tsx'

const PAGES: Readonly<Record<string, ComponentType>> = {
  overview: FirstPage,
  node: NodePage,
  queues: QueuesPage,
  queue: QueuePage,
  message: MessagePage,
  maps: MapsPage,
  map: NamedMapPage,
  topics: TopicsPage,
  topic: TopicPage,
  workflows: WorkflowsPage,
  run: RunPage,
  entities: EntitiesPage,
  entity: EntityPage,
  locks: LocksPage,
  actors: ActorsPage,
  traces: TracesPage,
  trace: TracePage,
  logs: LogsPage,
  audit: AuditPage,
}

function Console(): VNode {
  const { page, query, isText } = address.value
  useEffect(() => scrollTo(0, 0), [page])
  if (token.value === undefined || refusal.value !== undefined) return <SignInPage />
  const Page = PAGES[page] ?? FirstPage
  return (
    <Frame key={token.value}>
      {isText ? <Page key={page + subjectOf(query)} /> : <Failed error={notText('The address')} />}
    </Frame>
  )
}

addEventListener('keydown', (event) => {
  const isTyping = event.target instanceof HTMLElement && event.target.matches('input, textarea, select')
  const field = document.querySelector<HTMLInputElement>('[data-filter]')
  if (event.key !== '/' || isTyping || event.ctrlKey || event.metaKey || event.altKey || field === null) return
  event.preventDefault()
  field.focus()
})

const place = document.getElementById('console')
if (place !== null) render(<Console />, place)
