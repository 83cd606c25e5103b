/** Runs Helm on the chart. */

import { spawnSync } from 'node:child_process'
import { delimiter, join } from 'node:path'
import { parseAllDocuments } from 'yaml'
import { OsProcess, root } from '../../process/os-process.ts'

export const CHART: string = join(root, 'deploy/chart')
/** `.ci/run` installs Helm and the servers of Kubernetes in this folder. */
export const PATH: string = [join(root, 'node_modules/.cache/kubernetes/bin'), process.env.PATH].join(delimiter)

export const has = (program: string): boolean => spawnSync(program, ['--help'], { env: { PATH } }).error === undefined

export interface Probe {
  readonly httpGet: { readonly path: string; readonly port: string }
  readonly periodSeconds?: number
  readonly successThreshold?: number
}

export interface Container {
  readonly command: readonly string[]
  readonly args: readonly string[]
  readonly env: readonly { name: string; value?: string; valueFrom?: { fieldRef: { fieldPath: string } } }[]
  readonly ports: readonly { name: string; containerPort: number }[]
  readonly volumeMounts: readonly { name: string; mountPath: string; readOnly?: boolean }[]
  readonly startupProbe: Probe
  readonly livenessProbe: Probe
  readonly readinessProbe: Probe
}

export interface PodSpec {
  readonly containers: readonly [Container]
  readonly securityContext: { readonly runAsUser: number }
  readonly volumes: readonly {
    name: string
    secret?: { secretName: string }
    persistentVolumeClaim?: { claimName: string }
  }[]
}

interface Manifest<Spec> {
  readonly metadata: { readonly name: string }
  readonly spec: Spec
}

/** The parts of the rendered files that tests read. */
export interface Rendered {
  readonly set: Manifest<{ serviceName: string; template: { spec: PodSpec } }>
  readonly services: readonly Manifest<{ clusterIP?: string; publishNotReadyAddresses?: boolean }>[]
  readonly certificates: readonly Manifest<
    { secretName: string } & Record<'dnsNames' | 'ipAddresses' | 'usages', readonly string[]>
  >[]
}

/**
 * Resolves with the output of Helm, and rejects with its errors and warnings.
 *
 * @param values as for `--set`, in addition to the required ones
 */
export async function helm(words: readonly string[], values: readonly string[]): Promise<string> {
  const all = ['image=shop:1', 'secretName=shop', ...values].map((value) => `--set=${value}`)
  const { code, stdout, stderr } = await new OsProcess('helm', [...words, ...all], { PATH }).ended
  if (code !== 0 || stderr !== '') throw new Error(stderr)
  return stdout
}

/** Renders the release `shop` in the namespace `prod`. */
export async function render(values: readonly string[], version = '1.35.0'): Promise<Rendered> {
  const text = await helm(['template', 'shop', CHART, '--namespace=prod', `--kube-version=${version}`], values)
  const manifests = parseAllDocuments(text).map((document) => document.toJS())
  const all = (kind: string) => manifests.filter((manifest) => manifest.kind === kind)
  return { set: all('StatefulSet')[0], services: all('Service'), certificates: all('Certificate') }
}

/** The variables that Kubernetes gives to the container of a pod. */
export function variablesOf({ env }: Container, pod: string, zone: string): Record<string, string> {
  const fields: Record<string, string> = {
    'metadata.name': pod,
    "metadata.labels['topology.kubernetes.io/zone']": zone,
  }
  const variables: Record<string, string> = {}
  for (const { name, value = '', valueFrom } of env) {
    variables[name] = valueFrom
      ? (fields[valueFrom.fieldRef.fieldPath] ?? '')
      : value.replace(/\$\((\w+)\)/g, (reference, earlier) => variables[earlier] ?? reference)
  }
  return variables
}
