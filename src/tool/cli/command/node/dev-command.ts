/** `troupe dev`: runs three nodes on this machine, each in a process of its own, and restarts nodes that end. */

import { join, relative } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { aborted } from '../../../../call/aborts.ts'
import type { ClusterStatus } from '../../../../contract/contract.ts'
import { consoleLink } from '../../../../platform/telemetry/telemetry.ts'
import { ownerAt } from '../../../server/access/token.ts'
import { HELP_FLAG } from '../../client/client-command.ts'
import { DEV_ADDRESSES } from '../../client/local-cluster.ts'
import type { Client, Command, Terminal } from '../../line/command.ts'
import type { CommandLine } from '../../line/command-line.ts'
import { EXIT } from '../../line/failure.ts'
import { printResult, type Result } from '../../line/result.ts'
import { columns } from '../../terminal/layout.ts'
import { devPorts, freePorts } from './dev-ports.ts'
import { type Ending, NodeProcess } from './node-process.ts'
import { signedToken } from './token-command.ts'

const NODES = ['n1', 'n2', 'n3']
const FIRST_CONSOLE_PORT = 7480
const RESTART_AFTER_MS = 1_000
const DRAIN_TIMEOUT_MS = 30_000
const LEADERS_TIMEOUT_MS = 30_000
const POLL_MS = 50

export const DEV_COMMAND: Command = {
  name: 'dev',
  summary: 'run three nodes on this machine',
  parameters: [],
  flags: {
    'data-dir': { value: 'PATH', help: 'the directory for the data of all nodes; default .troupe' },
    json: { help: 'print events as JSON, one per line' },
    ...HELP_FLAG,
  },
  examples: [
    ['troupe dev', 'start, with the data of the last run if there is any'],
    ['troupe dev --data-dir /tmp/try', 'another cluster, with data of its own'],
  ],
  notes: [
    `The nodes listen on 127.0.0.1:7401, 7402 and 7403, or on the next free ports, and use the same ports again with
the same data directory. A write is acknowledged when at least two nodes have it on disk. A node that ends, for
example by kill -9, is restarted after one second. Ctrl-C stops all nodes in order. To start from scratch, stop them
and delete the data directory.`,
  ],
  run: dev,
}

async function dev(line: CommandLine, terminal: Terminal): Promise<Result> {
  const interruption = terminal.interruption()
  // Aborts when this command ends, even after an error. Then no node is restarted while the nodes are stopped one after
  // the other.
  const over = new AbortController()
  const stop = AbortSignal.any([interruption, over.signal])
  const directory = line.text('data-dir') ?? '.troupe'
  const addresses = (await devPorts(directory, NODES.length)).map((port) => `127.0.0.1:${port}`)
  const consoles = (await freePorts(FIRST_CONSOLE_PORT, NODES.length)).map((port) => `127.0.0.1:${port}`)
  const nodes = NODES.map((name, at) => {
    const place = { name, address: addresses[at] ?? '', http: consoles[at] ?? '', directory: join(directory, name) }
    // Drop the nodes' own reports of lost nodes: nodes that are stopped one after the other would report each other as
    // lost.
    const printError = (text: string): unknown => interruption.aborted || terminal.printError(text)
    return new NodeProcess(place, addresses, { program: terminal.program, printError })
  })
  try {
    const endings = await Promise.all(nodes.map((node) => node.start()))
    const failed = endings.find((ending) => ending !== undefined)
    if (failed !== undefined) return { exitCode: failed.exitCode ?? EXIT.failed }
    const show = new Reporter(terminal, nodes, line)
    const client = await terminal.connect(addresses)
    try {
      const status = await waitForLeaders(client, () => true, stop)
      if (!stop.aborted) await show.formed(status, directory)
      await Promise.all(nodes.map((node) => keepAlive(node, client, show, stop)))
    } finally {
      await client.close()
    }
  } finally {
    over.abort()
    // Stop the nodes one after the other, because nodes that stop together would hand their shards to each other.
    for (const node of nodes) await node.stop(DRAIN_TIMEOUT_MS)
  }
  return {}
}

/** Restarts a node whenever it ends, until the user stops the cluster. */
async function keepAlive(node: NodeProcess, client: Client, show: Reporter, stop: AbortSignal): Promise<void> {
  const stopped = aborted(stop).then(() => undefined)
  for (;;) {
    const ending = await Promise.race([node.ended, stopped])
    if (ending === undefined || stop.aborted) return
    const endedAt = performance.now()
    await show.ended(node, ending)
    const others = waitForLeaders(client, (leader) => leader !== node.place.name, stop)
    const led = others.then((status) => show.ledAgain(status, performance.now() - endedAt))
    await sleep(RESTART_AFTER_MS, undefined, { signal: stop }).catch(() => undefined)
    if (stop.aborted) return
    const failed = await node.start()
    await led
    await (failed === undefined ? show.restarted(node) : show.staysDown(node, failed))
    if (failed !== undefined) return
  }
}

/**
 * Waits until every group of replicas has a leader for which `fits` is true. Undefined after 30 s, or when the user
 * stops the cluster.
 */
async function waitForLeaders(
  client: Client,
  fits: (leader: string) => boolean,
  stop: AbortSignal,
): Promise<ClusterStatus | undefined> {
  const end = performance.now() + LEADERS_TIMEOUT_MS
  while (performance.now() < end && !stop.aborted) {
    const status = await client.cluster.status({ timeout: 1_000 }).catch(() => undefined)
    const isLed = status?.groups.every(({ leader }) => leader !== undefined && fits(leader))
    if (status !== undefined && status.groups.length > 1 && isLed === true) return status
    await sleep(POLL_MS)
  }
  return undefined
}

/** Prints what happens to the nodes. */
class Reporter {
  readonly #terminal: Terminal
  readonly #nodes: readonly NodeProcess[]
  readonly #line: CommandLine

  constructor(terminal: Terminal, nodes: readonly NodeProcess[], line: CommandLine) {
    this.#terminal = terminal
    this.#nodes = nodes
    this.#line = line
  }

  async formed(status: ClusterStatus | undefined, directory: string): Promise<void> {
    const nodes = this.#nodes.map(({ place, pid }) => ({
      node: place.name,
      address: place.address,
      pid,
      leads: leads(status, place.name),
    }))
    const console = this.#consoleLink()
    if (status === undefined) {
      return this.#report(
        'unready',
        { nodes, console },
        `The nodes run, but some groups have no leader yet: see 'troupe status', or ${console}`,
      )
    }
    const table = await columns(
      nodes.map((node) => [
        `  ${node.node}`,
        node.address,
        `pid ${node.pid}`,
        `leads ${node.leads} of ${status.groups.length} groups`,
      ]),
    )
    const links = `Open the console in a browser:\n\n  ${console}`
    const text = `Three nodes on this machine, data in ${directory}:\n\n${table}\n\n${links}\n\n${await this.#suggestions()}`
    return this.#report('ready', { nodes, console }, text)
  }

  /** Returns the address of the console. Any node serves the console of the whole cluster, with the same token. */
  #consoleLink(): string {
    return consoleLink(`http://${this.#nodes[0]?.place.http}`, signedToken(ownerAt(Date.now()), this.#terminal))
  }

  ended(node: NodeProcess, { how }: Ending): Promise<void> {
    const { name } = node.place
    return this.#report(
      'ended',
      { node: name, pid: node.pid, how },
      `${name} (pid ${node.pid}) ${how} and restarts in a second`,
    )
  }

  async ledAgain(status: ClusterStatus | undefined, elapsedMs: number): Promise<void> {
    if (status === undefined) return
    const counts = this.#nodes
      .map(({ place }) => [place.name, leads(status, place.name)] as const)
      .filter(([, count]) => count > 0)
    const text = counts.map(([name, count]) => `${name} leads ${count}`).join(', ')
    await this.#report(
      'led',
      { ms: Math.round(elapsedMs), leads: Object.fromEntries(counts) },
      `every group has a leader again after ${(elapsedMs / 1000).toFixed(2)} s: ${text}`,
    )
  }

  restarted(node: NodeProcess): Promise<void> {
    return this.#report(
      'restarted',
      { node: node.place.name, pid: node.pid },
      `${node.place.name} is back (pid ${node.pid})`,
    )
  }

  staysDown(node: NodeProcess, { how }: Ending): Promise<void> {
    const text = `${node.place.name} ${how} and cannot be restarted: see its message above, and stop with Ctrl-C`
    return this.#report('down', { node: node.place.name, how }, text)
  }

  async #suggestions(): Promise<string> {
    const addresses = this.#nodes.map(({ place }) => place.address)
    const isDefault = addresses.every((address, at) => address === DEV_ADDRESSES[at])
    const connect = isDefault ? '' : ` --connect ${addresses.join(',')}`
    const command = commandName(this.#terminal)
    const rows = [
      [`  ${command} map set greetings hello Hi${connect}`, 'write a value'],
      [`  ${command} where hello --map greetings${connect}`, 'show which node leads the key'],
      ['  kill -9 PID', 'kill this node: its pid is listed above'],
      [`  ${command} map get greetings hello${connect}`, 'read the value'],
      [`  ${command} status${connect}`, 'show which node leads what now'],
      [`  ${command} queue send emails hello${connect}`, 'send a message'],
      [`  ${command} queue work emails${connect} -- cat`, 'run a command for each message'],
    ]
    return `Try in a second terminal:\n\n${await columns(rows)}\n\nCtrl-C stops the nodes. Their events follow.\n`
  }

  #report(event: string, facts: object, text: string): Promise<void> {
    return printResult({ json: { event, ...facts }, text }, this.#line, this.#terminal)
  }
}

function leads(status: ClusterStatus | undefined, node: string): number {
  return status?.groups.filter((group) => group.leader === node).length ?? 0
}

/** Tells how to call `troupe` in this directory: in a checkout of Troupe the command is not installed. */
function commandName({ program }: Terminal): string {
  const main = relative(process.cwd(), program)
  return main.includes('node_modules') || main.startsWith('..') ? 'npx troupe' : `node ${main}`
}
