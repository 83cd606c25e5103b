/** Writes the API reference with TypeDoc: pages for each subject of `troupe`, and one for each other entry. */

import { readFileSync } from 'node:fs'
import { Application, Comment, DeclarationReflection, ReflectionKind } from 'typedoc'

/** The pages of `troupe`, with the modules whose exports they show. An export goes to the last page that fits. */
const SUBJECTS = [
  { name: 'types', about: 'Options, receipts and states that many calls share.', modules: /./ },
  {
    name: 'open',
    about: 'How a program starts and ends, and the `Troupe` object.',
    modules: /^(api\/runtime|platform|telemetry)/,
  },
  { name: 'memory', about: 'The driver for tests, which keeps everything in memory.', modules: /testing\/memory/ },
  { name: 'errors', about: 'The error of each refused call.', modules: /^base\/error/ },
  {
    name: 'queues',
    about: 'Job queues with workers, retries, flows and dead letters.',
    modules: /^(api\/message|contract\/facet\/queue)/,
  },
  { name: 'topics', about: 'Logs of records, and their consumer groups.', modules: /topic/ },
  {
    name: 'schedules',
    about: 'Messages that a queue gets at set times.',
    modules: /schedule|firings/,
  },
  {
    name: 'maps',
    about: 'Replicated maps, schemas and transactions.',
    modules: /^(api\/data|api\/transaction|contract\/facet\/(map|expiry|atomics))/,
  },
  {
    name: 'eventual-maps',
    about: 'Maps that each node writes by itself, and CRDTs.',
    modules: /eventual|crdt|causality/,
  },
  { name: 'registers', about: 'Maps without a leader, on Paxos.', modules: /^api\/.*paxos/ },
  {
    name: 'locks',
    about: 'Locks, elections, leases, latches and barriers.',
    modules: /^api\/data\/.*(lock|election|barrier|sequencer)/,
  },
  { name: 'actors', about: 'Processes with a mailbox, and their groups.', modules: /^api\/(runtime\/)?actor/ },
  {
    name: 'supervisors',
    about: 'Actors that start, restart and find others.',
    modules: /^api\/actor\/(supervisor|registry)/,
  },
  { name: 'entities', about: 'Objects with an id and a durable state.', modules: /^api\/entity/ },
  { name: 'workflows', about: 'Functions whose progress survives crashes, and sagas.', modules: /^api\/workflow/ },
  {
    name: 'cluster',
    about: 'The calls of operators, under `troupe.cluster`.',
    modules: /^(api\/runtime\/(cluster|members|moves|nodes|shards)|contract\/model\/(moves|status)|telemetry\/node)/,
  },
]

/**
 * The pages that take exports away from a long page, by the names of the exports. An export goes to the first that fits.
 * @type {Record<string, readonly { name: string, about: string, names: RegExp }[]>}
 */
const PARTS = {
  open: [
    { name: 'troupe', about: 'The `Troupe` object, with all its calls.', names: /^Troupe$/ },
    { name: 'logging', about: 'Loggers and their events.', names: /^Log/ },
  ],
  queues: [
    {
      name: 'queue-calls',
      about: 'The calls of a queue, such as `send` and `work`.',
      names: /^(TroupeQueue|Sen[dt]|Dedupl|Stats|Peek|Inspected|Named|QueueStats|MessageHolder)/,
    },
    {
      name: 'flows-and-history',
      about: 'Flows, and the history and events of a queue.',
      names: /Flow|Child|History|Finished|QueueEvent/,
    },
    {
      name: 'retries',
      about: 'Retry policies and dead letters.',
      names: /Delay|Jitter|slowDown|Retry|Dead|Death|Redrive|Fail/i,
    },
    {
      name: 'workers',
      about: 'Workers, handlers and their context.',
      names: /Handle|Batch|Work|Around|Receive|Acknowledge|Drain/,
    },
  ],
  maps: [
    { name: 'transactions', about: 'Transactions over several keys.', names: /Transaction/ },
    {
      name: 'schemas',
      about: 'Schemas, and the JSON form of values.',
      names: /^(Standard|Schema|Json|Values|AfterRules)|putOf|Fitting/,
    },
    {
      name: 'map-definitions',
      about: '`defineMap` and its options.',
      names: /defineMap|Definition|Map(Schema)?Options|PaxosSchema|Cache|MapLimit/,
    },
  ],
  'eventual-maps': [
    {
      name: 'eventual-definitions',
      about: 'Definitions of eventual maps.',
      names: /Definition|Eventual(Map|Schema)Options|MergeFunction/,
    },
    { name: 'crdts', about: 'Values that merge concurrent changes.', names: /crdt|Draft|Yjs|Field|SetElement/i },
  ],
  actors: [
    { name: 'state-machines', about: 'Actors whose handlers depend on their state.', names: /Machine|EventSource/ },
    { name: 'processes', about: 'Actors that read their own mailbox.', names: /^Process|^Self$|Signal$/ },
    {
      name: 'actor-groups',
      about: 'Names and groups of actors in a cluster.',
      names: /Group|Program|TroupeActors|ActorInfo/,
    },
  ],
  workflows: [
    {
      name: 'workflow-definitions',
      about: '`defineWorkflow` and its options.',
      names: /^(define|Workflow(Limit|Options|Definition))/,
    },
    { name: 'workflow-steps', about: 'The options and the context of a step.', names: /^(Step|Undo)/ },
    {
      name: 'workflow-runs',
      about: 'The calls that start, list and steer runs.',
      names: /^(TroupeWorkflow|WorkflowSummary|Start|Fork|Deleted|Run(?!Scope|Request))/,
    },
  ],
  cluster: [
    { name: 'cluster-status', about: 'The status and the facts of nodes.', names: /Status|Facts|Node(?!Options)/ },
  ],
  driver: [
    {
      name: 'driver-conformance',
      about: 'The conformance suite.',
      names: /conformance|Facet(Context|Case)|Lack|OptionalMethod/i,
    },
    {
      name: 'driver-migration',
      about: 'Migration to and from an engine.',
      names: /Migration|^Moved|MarkSubject|ChangedPlaces|Pause/,
    },
    { name: 'driver-eventual', about: 'Eventual maps and registers in a driver.', names: /^(Eventual|Register)/ },
    {
      name: 'driver-cluster',
      about: 'Nodes, peers and measures in a driver.',
      names: /Node|Peer|Member|Measures|Span|Trace[CD]|Stage|Plan|Border|(Place|Range|Leader)Change/,
    },
    {
      name: 'driver-topics',
      about: 'Topics, schedules and flows in a driver.',
      names: /Topic|Record|Subscribe|Group|Schedule|Flow|Child/,
    },
    {
      name: 'driver-queues',
      about: 'Queues in a driver.',
      names: /Queue|Message|Deliver|Consume|Peek|Redrive|Payload/,
    },
    {
      name: 'driver-transactions',
      about: 'Transactions and locks in a driver.',
      names: /Transaction|Effect|Expectation|Lock|Lease|Hold|Acquire|Election|Shards|Reserved/,
    },
    {
      name: 'driver-maps',
      about: 'Maps in a driver.',
      names: /Map|Key|Scan|Watch|Change|Expiry|Atomic|Count|Stored|Absent|Fill|^Ack/,
    },
  ],
}

const OPTIONS = {
  name: 'API reference',
  plugin: ['typedoc-plugin-markdown'],
  tsconfig: 'scripts/api-pages.tsconfig.json',
  readme: 'none',
  router: 'module',
  flattenOutputFiles: true,
  sort: ['source-order'],
  groupOrder: ['Functions', 'Variables', 'Classes', 'Interfaces', '*'],
  skipErrorChecking: true,
  disableSources: true,
  excludeExternals: true,
  excludePrivate: true,
  excludeReferences: true,
  hidePageHeader: true,
  hideBreadcrumbs: true,
  // TypeDoc numbers equal names differently from GitHub, so its links need anchors of their own.
  useHTMLAnchors: true,
  anchorPrefix: 'api-',
  useCodeBlocks: true,
  expandParameters: true,
  indexFormat: 'table',
  parametersFormat: 'table',
  propertiesFormat: 'table',
  typeDeclarationFormat: 'table',
  tableColumnSettings: { hideInherited: true, hideModifiers: true, hideOverrides: true, hideSources: true },
  validation: { notExported: false },
  logLevel: 'Warn',
}

/**
 * @param {readonly string[]} entries the declarations of the entries in `dist`, the main one first
 * @param {string} out the folder for the pages
 */
export async function writePages(entries, out) {
  const app = await Application.bootstrapWithPlugins(/** @type {object} */ ({ ...OPTIONS, entryPoints: entries, out }))
  // The main entry also passes on the type of a driver, which belongs on the pages for drivers.
  const index = readFileSync(entries[0] ?? '', 'utf8').replace(/\{[^}]*\} from '\.\/driver\.ts'/, '')
  app.converter.on('resolveBegin', ({ project }) => divide(project, index), 1000)
  app.converter.on('resolveEnd', ({ project }) => hideWrongCalls(project), 1000)
  const project = await app.convert()
  if (project === undefined) throw new Error('TypeDoc could not read the declarations: see its errors above')
  hideInheritedMethods(project)
  await app.generateOutputs(project)
}

/**
 * Replaces the page of `troupe` by the pages of its subjects.
 * @param {import('typedoc').ProjectReflection} project
 * @param {string} index the text of the main entry, with the names that applications need
 */
function divide(project, index) {
  const [main, ...entries] = project.children ?? []
  if (main === undefined) return
  const driver = entries.find(({ name }) => name === 'driver')
  /** @type {Map<string, DeclarationReflection>} */
  const pages = new Map()
  for (const subject of SUBJECTS.flatMap((each) => [each, ...(PARTS[each.name] ?? [])]))
    pages.set(subject.name, addPage(project, subject, 'troupe'))
  for (const part of PARTS.driver ?? []) pages.set(part.name, addPage(project, part, 'troupe/driver'))
  for (const item of [main, driver].flatMap((entry) => entry?.children ?? [])) {
    const module = project.getSymbolIdFromReflection(item)?.packagePath.replace(/^(dist|src)\//, '') ?? ''
    const isForDrivers = !new RegExp(`\\b${item.name}\\b`).test(index) && !/^(api|platform)/.test(module)
    const subject = isForDrivers ? 'driver' : (SUBJECTS.findLast(({ modules }) => modules.test(module))?.name ?? '')
    const part = PARTS[subject]?.find(({ names }) => names.test(item.name))
    const page = pages.get(part?.name ?? subject) ?? driver ?? main
    for (const entry of [main, driver]) entry?.removeChild(item)
    page.addChild(item)
    item.parent = page
  }
  project.removeReflection(main)
  for (const entry of entries) {
    entry.comment = summary(`All exports of \`troupe/${entry.name}\`.`)
    project.removeChild(entry)
    project.addChild(entry)
  }
  if (driver !== undefined) driver.comment = summary('The contract of a driver. Import from `troupe/driver`.')
  for (const [name, parts] of Object.entries(PARTS)) {
    const links = parts.map((part) => `[${part.name}](${part.name}.md)`)
    const page = pages.get(name) ?? driver
    page?.comment?.summary.push({ kind: 'text', text: `\n\nSee also ${links.join(', ')}.` })
  }
}

/**
 * Hides the signatures that serve only wrong calls, and their types: see decision 128.
 * @param {import('typedoc').ProjectReflection} project
 */
function hideWrongCalls(project) {
  const names = /\b(Any(Queue|Map|Workflow)Options|OptionsArgument|SchemaOption)\b/
  for (const item of project.getReflectionsByKind(ReflectionKind.SomeExport | ReflectionKind.CallSignature)) {
    const text = item.isSignature() ? item.parameters?.map(({ type }) => type).join() : item.name
    if (names.test(text ?? '')) project.removeReflection(item)
  }
}

/**
 * Leaves a method or accessor only with the type that declares it. The types that inherit it link to that type.
 * @param {import('typedoc').ProjectReflection} project
 */
function hideInheritedMethods(project) {
  const types = project.getReflectionsByKind(ReflectionKind.ClassOrInterface).filter((type) => type.isDeclaration())
  const shown = new Set(types.map(({ name }) => name))
  for (const type of types) {
    for (const member of type.getChildrenByKind(ReflectionKind.Method | ReflectionKind.Accessor))
      if (shown.has(member.inheritedFrom?.name.split('.')[0] ?? '')) project.removeReflection(member)
    for (const group of type.groups ?? [])
      group.children = group.children.filter(({ id }) => project.getReflectionById(id) !== undefined)
    if (type.groups !== undefined) type.groups = type.groups.filter(({ children }) => children.length > 0)
  }
}

/**
 * @param {import('typedoc').ProjectReflection} project
 * @param {{ name: string, about: string }} subject
 * @param {string} entry
 */
function addPage(project, { name, about }, entry) {
  const page = new DeclarationReflection(name, ReflectionKind.Module, project)
  page.comment = summary(`${about} Import from \`${entry}\`.`)
  project.addChild(page)
  project.registerReflection(page, undefined, undefined)
  return page
}

/** @param {string} text */
function summary(text) {
  return new Comment([{ kind: 'text', text }])
}
