/** Runs the pods of the rendered chart as processes. It does the work of the kubelet and of the cluster's name server. */

import { mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { required } from '../../../src/base/assert.ts'
import { endAll, main, type OsProcess, root, until } from '../../process/os-process.ts'
import { type Container, type Probe, type Rendered, variablesOf } from './helm.ts'
import { PodNetwork } from './pod-network.ts'

/** The files of an image, and the defaults of Troupe's own. */
const IMAGE = {
  files: ['/usr', '/lib', '/lib64', process.execPath, root],
  command: [process.execPath, main],
  args: ['start'],
  variables: { TROUPE_CONNECT: '127.0.0.1:7400' },
}

interface Pod {
  readonly address: string
  readonly process: OsProcess
  isReady: boolean
}

export class Pods {
  readonly network: PodNetwork = new PodNetwork()
  readonly #directory = mkdtempSync(join(tmpdir(), 'troupe-pods-'))
  readonly #rendered: Rendered
  readonly #container: Container
  readonly #pods = new Map<number, Pod>()
  readonly #logs = new Map<OsProcess, string>()

  constructor(rendered: Rendered) {
    this.#rendered = rendered
    this.#container = rendered.set.spec.template.spec.containers[0]
    this.write('etc', { 'nsswitch.conf': 'hosts: files\n', 'host.conf': 'multi on\n', hosts: '' })
  }

  /** The addresses to which a service sends requests. */
  get ready(): readonly string[] {
    return [...this.#pods.values()].filter(({ isReady }) => isReady).map(({ address }) => address)
  }

  get log(): string {
    return Array.from(this.#logs, ([{ stdout, stderr }, name]) => `== ${name}\n${stdout}${stderr}`).join('')
  }

  /** Replaces files of a Secret, or of another folder that pods mount. */
  write(folder: string, files: Readonly<Record<string, string>>): void {
    for (const [name, text] of Object.entries(files)) {
      writeFileSync(join(this.#directory, 'next'), text)
      renameSync(join(this.#directory, 'next'), join(this.#folder(folder), name))
    }
  }

  /** Starts pods at the same time, each at a new address. Resolves when all their probes have succeeded. */
  async start(...ordinals: readonly number[]): Promise<void> {
    await Promise.all(ordinals.map((ordinal) => this.#start(ordinal)))
  }

  /** Stops pods at the same time. Rejects unless they end with exit code 0. */
  async stop(...ordinals: readonly number[]): Promise<void> {
    await Promise.all(ordinals.map((ordinal) => this.#stop(ordinal)))
  }

  deleteVolumes(...ordinals: readonly number[]): void {
    for (const ordinal of ordinals) rmSync(this.#folder(`data-${this.#nameOf(ordinal)}`), { recursive: true })
  }

  /** Runs `troupe` with the address, the variables and the volumes of a pod, like `kubectl exec`. Returns its output. */
  async exec(ordinal: number, ...words: readonly string[]): Promise<string> {
    const [name, { address }] = [this.#nameOf(ordinal), this.#podOf(ordinal)]
    const { code, stdout, stderr } = await this.run(
      name,
      address,
      [...IMAGE.command, ...words],
      this.#variablesOf(ordinal),
    ).ended
    if (code !== 0) throw new Error(stderr + stdout)
    return stdout
  }

  /** Runs a command as process 1, with the user and the volumes of the chart. All other files are read-only. */
  run(name: string, address: string, command: readonly string[], variables: Record<string, string>): OsProcess {
    const { volumes, securityContext } = this.#rendered.set.spec.template.spec
    const mounts = this.#container.volumeMounts.flatMap((mount) => {
      const volume = volumes.find((each) => each.name === mount.name)
      const source = volume?.secret?.secretName ?? volume?.persistentVolumeClaim?.claimName ?? `${mount.name}-${name}`
      return [mount.readOnly ? '--ro-bind' : '--bind', this.#folder(source), mount.mountPath]
    })
    const started = this.network.run(address, [
      'bwrap',
      '--die-with-parent',
      '--unshare-all',
      '--share-net',
      '--as-pid-1',
      '--clearenv',
      '--hostname',
      name,
      '--uid',
      `${securityContext.runAsUser}`,
      '--cap-drop',
      'ALL',
      ...mounts,
      ...IMAGE.files.flatMap((path) => ['--ro-bind-try', path, path]),
      '--ro-bind',
      this.#folder('etc'),
      '/etc',
      '--proc',
      '/proc',
      '--dev',
      '/dev',
      '--remount-ro',
      '/',
      ...Object.entries(variables).flatMap((variable) => ['--setenv', ...variable]),
      ...command,
    ])
    this.#logs.set(started, `${name} at ${address}`)
    return started
  }

  async end(): Promise<void> {
    await endAll()
    rmSync(this.#directory, { recursive: true })
  }

  async #start(ordinal: number): Promise<void> {
    const { command, args, startupProbe, livenessProbe, readinessProbe } = this.#container
    const words =
      command.length > 0 ? [...command, ...args] : [...IMAGE.command, ...(args.length > 0 ? args : IMAGE.args)]
    const [name, address] = [this.#nameOf(ordinal), await this.network.add()]
    // A new volume with ext4 is not empty.
    this.#folder(`data-${name}/lost+found`)
    const pod = { address, process: this.run(name, address, words, this.#variablesOf(ordinal)), isReady: false }
    await this.#passes(pod, startupProbe)
    // Names lag behind pods. Until now, the others have found the former address of this pod, or none.
    this.#pods.set(ordinal, pod)
    this.#publish()
    await this.#passes(pod, livenessProbe)
    await this.#passes(pod, readinessProbe)
    pod.isReady = true
    this.#publish()
  }

  async #stop(ordinal: number): Promise<void> {
    const pod = this.#podOf(ordinal)
    await this.#passes(pod, this.#container.readinessProbe)
    pod.isReady = false
    this.#publish()
    // Bubblewrap passes no signals to its child.
    const { pid, ended } = pod.process
    process.kill(Number.parseInt(readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8'), 10), 'SIGTERM')
    const { code } = await ended
    if (code !== 0) throw new Error(`pod ${ordinal} has ended with exit code ${code}`)
    await this.network.remove(pod.address)
    this.#pods.delete(ordinal)
  }

  #passes(pod: Pod, { httpGet: { path, port } }: Probe): Promise<void> {
    const number = this.#container.ports.find(({ name }) => name === port)?.containerPort
    return until(() => {
      if (!pod.process.isRunning) throw new Error(`the pod at ${pod.address} has ended`)
      return this.network.get(`http://${pod.address}:${number}${path}`).then(
        () => true,
        () => sleep(200, false),
      )
    })
  }

  /** Writes the names of services and pods into the file `/etc/hosts`, which all pods share. */
  #publish(): void {
    const lines = this.#rendered.services.flatMap(({ metadata, spec }) => {
      const service = `${metadata.name}.prod.svc`
      const namesPods = spec.clusterIP === 'None' && metadata.name === this.#rendered.set.spec.serviceName
      return [...this.#pods]
        .filter(([, { isReady }]) => isReady || spec.publishNotReadyAddresses)
        .map(
          ([ordinal, { address }]) =>
            `${address} ${service} ${namesPods ? `${this.#nameOf(ordinal)}.${service}` : ''}\n`,
        )
    })
    this.write('etc', { hosts: lines.join('') })
  }

  #podOf(ordinal: number): Pod {
    return required(this.#pods.get(ordinal), `a running pod ${ordinal}`)
  }

  #variablesOf(ordinal: number): Record<string, string> {
    const ofImage = this.#container.command.length === 0 && IMAGE.variables
    return { ...ofImage, ...variablesOf(this.#container, this.#nameOf(ordinal), `zone-${ordinal % 3}`) }
  }

  #nameOf(ordinal: number): string {
    return `${this.#rendered.set.metadata.name}-${ordinal}`
  }

  #folder(name: string): string {
    const path = join(this.#directory, name)
    mkdirSync(path, { recursive: true })
    return path
  }
}
