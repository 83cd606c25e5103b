/** Runs the production engine on virtual computers, disks and a virtual network. */

import { isTroupeError } from '../../../base/error.ts'
import type { GroupId, NodeId } from '../../../base/identity.ts'
import { SeededRandom } from '../../../base/random.ts'
import type { Millis } from '../../../base/time.ts'
import type { ClusterStatus } from '../../../contract/model/status.ts'
import { type NativeDriver, type NativeDriverOptions, nativeDriver } from '../../../native/client/native.ts'
import type { PieceSizes } from '../../../native/client/queue/large.ts'
import type { NoteFile } from '../../../native/client/queue/notes.ts'
import { Router, type RouterOptions } from '../../../native/client/route/router.ts'
import type { BalanceLimits } from '../../../native/engine/cluster/member/balancer.ts'
import { ClusterNode } from '../../../native/engine/cluster/node/node.ts'
import { sizesOf } from '../../../native/engine/cluster/node/serve/measures.ts'
import type { BackupPort, NodeEvent } from '../../../native/engine/cluster/node/shared/ports.ts'
import type { NodeSettings } from '../../../native/engine/cluster/node/shared/settings.ts'
import type { Level } from '../../../native/format/command/level.ts'
import type { Meters } from '../../../telemetry/metric/meters.ts'
import type { NodeQuestion } from '../../../telemetry/node/facts.ts'
import type { Corrections } from '../check/corrections.ts'
import { Invariants } from '../check/invariants.ts'
import { type Election, Violation } from '../check/ledger.ts'
import { OperationCheck } from '../check/operations.ts'
import type { Victim } from '../fault/nemesis.ts'
import { Computer } from '../world/computer.ts'
import { Coverage } from '../world/coverage.ts'
import { EventQueue } from '../world/event-queue.ts'
import { SimulatedNetwork } from '../world/network.ts'
import type { Scenario } from '../world/scenario.ts'
import type { OpenStorage, Storage } from '../world/storage.ts'
import { Trace } from '../world/trace.ts'
import { ClientConnections, SimulatedRenewer } from './client-connections.ts'
import { askMembers, changeVoters, isKnownTo, replaceMember } from './operator.ts'
import { Roster } from './roster.ts'
import { addressOf, directoryOf, EAGER_BALANCE, recoverSite, resourcesOf, type Site, settingsOf } from './site.ts'
import { countEvent, noteCaughtUp, noteEvent } from './site-events.ts'

/** How long a node may take to hand over its leaderships before it stops. */
const DRAIN_MS: Millis = 3000
/** The sizes of payloads and their pieces, so small that large payloads of the queue workload have many pieces. */
const SIZES = { whole: 200, piece: 100 }
const RESTART_DELAY_MS: Millis = 1000

export class SimulatedCluster implements Victim {
  readonly queue: EventQueue
  readonly trace: Trace
  readonly coverage: Coverage
  readonly network: SimulatedNetwork
  readonly scenario: Scenario
  readonly roster: Roster
  /** @internal */
  readonly clients: ClientConnections
  /** The first failure of the run, such as a broken promise. */
  failure: unknown
  /** Called with each event of each node. */
  onEvent: (event: NodeEvent) => void = () => undefined
  /** When the nodes that start from now on split and merge range shards. */
  balance: BalanceLimits | undefined
  /** Further settings of the nodes that start from now on. */
  settings: Partial<NodeSettings> = {}
  /** @internal Gives the nodes that start from now on their backups. */
  backupsOf: ((node: NodeId) => BackupPort) | undefined
  /** Called when a node has started and when it has stopped. */
  onNode: { started(node: NodeId): void; stopped(node: NodeId): void } = { started() {}, stopped() {} }
  /**
   * The function that is called before every step: an event anywhere (`node` is undefined), an operation of a node on
   * its disk, or a frame that a node sends. If the function crashes the node, the step does not happen.
   */
  onStep: (node: NodeId | undefined) => void = () => {}
  readonly #random: SeededRandom
  readonly #invariants: Invariants
  /** Whether a node has stopped itself in the present event. Its code may go on, but a real process would have ended. */
  #hasNodeEnded = false
  readonly #sites: ReadonlyMap<NodeId, Site>
  readonly #owners = new Map<Computer, Site>()
  readonly #operations = new WeakMap<Computer, OperationCheck>()
  readonly #neighbours: SimulatedCluster[] = []
  readonly #microtasks = new MacrotaskTurn()

  /** Counts the calls of programs that connect from now on. */
  meters: Meters | undefined
  /** @internal Whether embedded programs that connect from now on use the other nodes while their own cannot serve. */
  leavesOwnNodes = false

  constructor(scenario: Scenario, print?: (line: string) => void, events: EventQueue = new EventQueue()) {
    this.scenario = scenario
    this.balance = scenario.seed % 2 === 0 ? undefined : EAGER_BALANCE
    this.#random = new SeededRandom(scenario.seed)
    this.queue = events
    this.trace = new Trace(this.queue, print)
    this.coverage = new Coverage()
    this.#invariants = new Invariants(this.coverage, this.queue, scenario)
    const { queue, trace } = this
    this.network = new SimulatedNetwork(scenario.network, { queue, trace, random: this.#random.fork() })
    this.network.onSend((from, to, frame) => {
      this.#step(this.#site(from))
      this.#guard(() => this.#invariants.sent(from, to, frame))
    })
    this.roster = new Roster(this, this.#invariants)
    this.#sites = this.roster.sites
    this.clients = new ClientConnections(this, this.#sites)
    for (let number = 0; number < scenario.nodes; number++) this.roster.create()
  }

  get nodes(): readonly NodeId[] {
    return this.roster.present.map(({ id }) => id)
  }

  storageOf(node: NodeId): Storage {
    return this.#site(node).storage
  }

  get elections(): readonly Election[] {
    return this.#invariants.elections
  }

  get corrections(): Corrections {
    return this.#invariants.corrections
  }

  start(): void {
    for (const node of this.nodes) this.restart(node)
  }

  /**
   * Advances virtual time to `until`, or until `isDone` returns true or something fails. Between two events, all
   * promises that can settle do so.
   */
  async run(until: Millis, isDone: () => boolean = () => false): Promise<void> {
    await this.#microtasks.pass()
    while (this.failure === undefined && !isDone() && this.#next(until)) {
      const owner = this.queue.lastOwner
      if (!(owner instanceof Computer)) continue
      const site = this.#owners.get(owner)
      if (site !== undefined) this.#guard(() => this.#invariants.check(site.id))
      if (!owner.hasPromises) continue
      await this.#microtasks.pass()
      if (!owner.isOff) this.#guard(() => this.#operations.get(owner)?.afterEvent())
    }
  }

  #next(until: Millis): boolean {
    this.onStep(undefined)
    this.#hasNodeEnded = false
    try {
      return this.queue.step(until)
    } catch (error) {
      // Record any other uncaught error as a failure: in production it would end the process of the node.
      if (!(error instanceof PowerCut || this.#hasNodeEnded)) this.failure ??= error
      return true
    }
  }

  /** Announces a step: something that a node is about to do, and that others can see. */
  #step(site: Site): void {
    if (!this.#invariants.isChecking) this.onStep(site.id)
    // A crash stops a running node first, and that may use the disk.
    if (site.computer.isOff && site.running === undefined) throw new PowerCut(`${site.id} has no power`)
  }

  /**
   * Opens a driver on a computer of its own. With one seed node the driver uses only that node, as an embedded
   * application does; with several it connects to each leader, as a client does.
   *
   * @param notes file of started messages, for a driver in the process of its node
   */
  connect(computer: Computer, seeds: readonly NodeId[], sizes: PieceSizes = SIZES, notes?: NoteFile): NativeDriver {
    computer.hasPromises = true
    if (seeds.length === 1) for (const node of seeds) this.#site(node).isNeeded = true
    const wayOf = (thread: Computer): RouterOptions => ({
      clock: thread,
      scheduler: thread,
      random: this.#random.fork(),
      connect: (address) => this.clients.dial(thread, address),
      seeds: seeds.map(addressOf),
      direct: seeds.length > 1,
      isInProcess: seeds.length === 1,
    })
    const options: NativeDriverOptions = {
      ...wayOf(computer),
      renewer: new SimulatedRenewer(computer, wayOf),
      sizes,
      notes,
      ownNode: this.leavesOwnNodes && seeds.length === 1 ? { sharesThread: () => false } : undefined,
      ...(this.meters && { meters: this.meters }),
    }
    const router = new Router(options)
    this.#operations.set(computer, new OperationCheck(router))
    return nativeDriver(options, router)
  }

  /** Cuts the power of an application's computer. The nodes see broken connections. */
  abandon(computer: Computer): void {
    computer.powerOff()
    this.clients.breakFrom(computer)
  }

  /** Returns an independent random generator, for a program on the cluster. */
  fork(): SeededRandom {
    return this.#random.fork()
  }

  /** Whether a running replica has a damaged block that its node has not found yet. */
  get hasHiddenDamage(): boolean {
    return this.#invariants.hasHiddenDamage
  }

  /** Compares the states of all running replicas. */
  checkDigests(): void {
    this.#guard(() => this.#invariants.checkDigests())
    const nodes = [...this.#sites.values()].flatMap(({ running }) => running?.node ?? [])
    if (new Set(nodes.map(({ leaderless }) => leaderless.eventual.digest)).size > 1)
      this.failure ??= new Violation('the eventually consistent maps of the nodes differ')
  }

  /** Checks after all data was deleted that no running replica keeps more than a new one. */
  checkEmptiness(): void {
    this.#guard(() => this.#invariants.checkEmptiness())
  }

  /** Starts another cluster, which runs and closes with this one. */
  beside(scenario: Scenario): SimulatedCluster {
    const neighbour = new SimulatedCluster(scenario, undefined, this.queue)
    this.#neighbours.push(neighbour)
    neighbour.start()
    return neighbour
  }

  close(): void {
    for (const neighbour of this.#neighbours) neighbour.close()
    for (const site of this.#sites.values()) site.computer.powerOff()
    this.#microtasks.close()
  }

  isRunning(node: NodeId): boolean {
    return this.#site(node).running !== undefined
  }

  leader(): NodeId | undefined {
    for (const { id, running } of this.roster.present) {
      for (const group of running?.node.groups.values() ?? []) if (group.id > 0 && group.isLeader) return id
    }
    return undefined
  }

  /** Installs a version that executes commands up to this level. The node runs it from its next start on. */
  install(node: NodeId, level: Level): void {
    this.#site(node).level = level
  }

  status(node: NodeId): ClusterStatus | undefined {
    return this.#site(node).running?.node.status()
  }

  crash(node: NodeId, torn?: 'readable' | 'unreadable'): void {
    const site = this.#site(node)
    if (site.computer.isOff) return
    if (site.running === undefined) this.coverage.reached('start-interrupted')
    this.#crash(site, torn)
  }

  #crash(site: Site, torn?: 'readable' | 'unreadable'): void {
    const node = site.id
    this.trace.record(`crash ${node}`)
    this.#invariants.stopped(node)
    site.computer.powerOff()
    // Stop the node first, which may still write to its disk. These writes are not synced, so the crash below can lose
    // them.
    site.running?.node.stop()
    site.storage.crash(torn)
    site.running = undefined
    if (site.stage !== 'twin') this.onNode.stopped(node)
    this.clients.closeTo(node)
  }

  restart(node: NodeId): void {
    const site = this.#site(node)
    if (!site.computer.isOff || site.stage === 'gone') return
    this.trace.record(`start ${node}`)
    site.computer = new Computer(this.queue, node, this.scenario.clockRates[site.number])
    this.#owners.set(site.computer, site)
    const { computer } = site
    computer.hasPromises = true
    computer.defer(() => {
      site.storage
        .open(site.name, computer, () => this.#step(site))
        .then(
          (storage) => {
            computer.hasPromises = false
            if (!computer.isOff) this.#guard(() => this.#begin(site, storage))
          },
          (error: unknown) => this.#stopped(site, error),
        )
    })
  }

  redeploy(node: NodeId, absenceMs: Millis): void {
    this.shutDown(node, DRAIN_MS, () => this.queue.at(this.queue.now() + absenceMs, () => this.restart(node)))
  }

  /** Stops a running node in order. */
  shutDown(node: NodeId, timeoutMs: Millis, stopped: () => void): void {
    const site = this.#site(node)
    const { computer, running } = site
    if (running === undefined) return
    const close = (): void => {
      running.node.stop()
      running.log.close(() => {
        running.pieces.close()
        this.#crash(site)
        stopped()
      })
    }
    computer.defer(() => running.node.drain(timeoutMs, close))
  }

  breakReplica(node: NodeId): void {
    const site = this.#site(node)
    const groups = [...(site.running?.node.groups.values() ?? [])]
    const group = groups.findLast(({ isLeader }) => isLeader) ?? groups.at(-1)
    if (group === undefined) return
    site.isBroken = true
    site.computer.defer(() => group.fail('the simulation has stopped it', new Error('a simulated bug')))
  }

  pause(node: NodeId): void {
    this.#site(node).computer.pause()
    this.network.paused(node)
  }

  resume(node: NodeId): void {
    this.#site(node).computer.resume()
  }

  stepClock(node: NodeId, by: Millis): void {
    this.#site(node).computer.stepWall(by)
  }

  /** Copies the disk of a node. With `isCut`, the copy lacks the end of the node's log. */
  backUp(node: NodeId, isCut = false): void {
    this.#site(node).storage.backUp()
    if (isCut) this.#site(node).storage.cutBackup()
  }

  /** Starts a stopped node with the copy of its disk. */
  restore(node: NodeId): void {
    this.#invariants.restored(node)
    const site = this.#site(node)
    site.isRestored = true
    site.isOutdated = site.isCopy = true
    site.storage.restore()
    this.restart(node)
  }

  /** Damages a random place of a stopped node's files, or the newest batch of its log. */
  damageDisk(node: NodeId, chosen: 'newest' | ((file: string) => boolean) = isData): void {
    const site = this.#site(node)
    const damaged = chosen === 'newest' ? site.storage.damageEnd() : site.storage.decay(chosen)
    this.trace.record(`damaged ${node} ${damaged}`)
    this.#invariants.decayed(site.name)
    this.#invariants.restored(node)
    site.isRestored = true
    site.isOutdated = true
  }

  /** Makes the disk of a stopped node the beginning of a new cluster. */
  recover(node: NodeId): Promise<void> {
    this.#invariants.continuesAlone(node)
    return recoverSite(this.#site(node))
  }

  /** Tells the checks that `troupe recover` lets a group of running nodes go on without its majority. */
  forgetHistory(group: GroupId): void {
    this.#invariants.forgetHistory(group)
  }

  /** Ends the checks of a running node that `troupe recover` has given up. Its logs may differ from the cluster's now. */
  giveUp(node: NodeId): void {
    this.#invariants.stopped(node)
  }

  get hasOutdatedNode(): boolean {
    // A lost vote may be on its way to another node than the new one. Until then, its group survives no further loss.
    const lacksVote = ({ running }: Site): boolean =>
      [...(running?.node.groups.values() ?? [])].some(({ core }) => core.configuration.incoming.length === 2)
    return this.roster.present.some((site) => site.isOutdated || site.isReplaced || site.hasTwin || lacksVote(site))
  }

  /** Stops a node at once, and gives it an empty disk. */
  wipe(node: NodeId): void {
    const site = this.#site(node)
    this.crash(node)
    this.#invariants.erased(node)
    site.storage.erase()
    site.losses++
  }

  replace(node: NodeId): void {
    const site = this.#site(node)
    const lost = { node, directory: directoryOf(site) }
    this.wipe(node)
    site.isReplaced = true
    replaceMember(
      this.queue,
      lost,
      () => this.#sites,
      () => {
        site.isReplaced = false
        this.coverage.reached('node-replaced')
      },
    )
  }

  transfer(node: NodeId): void {
    askMembers(this.#sites, { type: 'lead', node }, () => this.coverage.reached('leadership-transferred'))
  }

  isKnown(node: NodeId): boolean {
    const others = this.roster.present.filter(({ id }) => id !== node)
    return isKnownTo(others, node, this.#site(node))
  }

  changeMembers(node: NodeId, choose: (replicas: readonly NodeId[]) => readonly NodeId[]): void {
    changeVoters(this.#site(node), choose)
  }

  damage(node: NodeId, isChosen: (file: string) => boolean): number {
    this.#invariants.damaged(node)
    return this.#site(node).storage.damage(isChosen)
  }

  #begin(site: Site, storage: OpenStorage): void {
    const { id, computer } = site
    const network = this.network.join(id, computer, storage.generation, site.name)
    const ports = {
      ...storage,
      ...resourcesOf(computer, this.scenario, this.coverage),
      random: site.random.fork(),
      network,
      backups: this.backupsOf?.(id),
      unanswered: () => this.network.unanswered(id),
      answer: (question: NodeQuestion, reply: (answer: unknown) => void) => {
        const now = computer.wallTime()
        if (question.type === 'sizes') reply(sizesOf(node.groups.values()))
        else if (question.type !== 'facts') reply(null)
        else node.measure(question.sampleMs, (measured) => reply({ ...measured, received: now, answered: now }))
      },
      fatal: (error: unknown) => {
        this.#stopped(site, error)
        this.#hasNodeEnded = computer.isOff
        if (computer.isOff) throw new PowerCut(`${id} has stopped, so its callers must not use its disk again`)
      },
      observe: (event: NodeEvent) => {
        const bug = noteEvent(site, event, this.#invariants)
        this.failure ??= bug
        countEvent(this.coverage, site, event)
        this.onEvent(event)
      },
    }
    const settings = settingsOf(site, storage, { scenario: this.scenario, nodes: this.nodes })
    const node = new ClusterNode(ports, { ...settings, balance: this.balance, ...this.settings })
    site.running = { node, log: storage.log, pieces: storage.pieces }
    site.isBroken = false
    this.#invariants.started({ id, node, log: storage.log })
    node.start()
    if (site.isOutdated && !site.isCopy && node.isWhole && node.isFounded) noteCaughtUp(site, this.#invariants)
    if (site.stage !== 'twin') this.onNode.started(id)
  }

  /**
   * Handles a node that has stopped by itself. This fails the simulation, unless the reason is a power cut, a failed
   * disk, or that the others do not accept a replaced node yet.
   */
  #stopped(site: Site, error: unknown): void {
    if (error instanceof PowerCut) return
    if (site.isReplaced && isTroupeError(error, 'WRONG_CLUSTER')) {
      // The service manager starts a node again that the others do not accept yet.
      this.#crash(site)
      this.queue.at(this.queue.now() + RESTART_DELAY_MS, () => this.restart(site.id))
      return
    }
    if (!isTroupeError(error, 'DISK_FAILED') || this.scenario.diskBytes !== undefined) {
      this.failure ??= error
      return
    }
    this.coverage.reached('disk-failed')
    if (error.details.errno === 'ENOSPC') this.coverage.reached('disk-full')
    if (error.details.errno === 'EIO') this.coverage.reached('page-unreadable')
    if (!site.computer.isOff) this.#crash(site)
  }

  #site(node: NodeId): Site {
    return this.roster.site(node)
  }

  #guard(task: () => void): void {
    try {
      task()
    } catch (error) {
      if (!(error instanceof PowerCut)) this.failure ??= error
    }
  }
}

const isData = (file: string): boolean => /^(log-|snapshot-|blocks-|charter$)/.test(file)

/** Thrown at a crash to end the code of the node that is running. */
class PowerCut extends Error {}

/** Waits for one turn of the real event loop, so that every promise that can settle has settled. */
export class MacrotaskTurn {
  readonly #channel = new MessageChannel()
  #resolve: () => void = () => {}

  constructor() {
    this.#channel.port1.addEventListener('message', () => this.#resolve())
    this.#channel.port1.start()
  }

  pass(): Promise<void> {
    return new Promise((resolve) => {
      this.#resolve = resolve
      this.#channel.port2.postMessage(undefined)
    })
  }

  close(): void {
    this.#channel.port1.close()
  }
}
