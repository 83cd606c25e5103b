import { existsSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { parseOptions } from '../../src/runtime/options.ts'

const textOf = (name: string) =>
  readFileSync(fileURLToPath(new URL(`../../examples/deploy/${name}`, import.meta.url)), 'utf8')

/** Returns the first group of a pattern that must match. */
function found(text: string, pattern: RegExp): string {
  expect(text).toMatch(pattern)
  return pattern.exec(text)?.[1] ?? ''
}

function expectCommandExists(text: string): void {
  const file = found(text, /command: \[node, node_modules\/troupe\/(\S+), start\]/)
  expect(existsSync(new URL(`../../${file}`, import.meta.url))).toBe(true)
}

test('in the manifest for Kubernetes all settings are valid, and pods that start at the same time find each other', () => {
  const text = textOf('kubernetes.yaml')
  const given = Array.from(
    text.matchAll(/name: (TROUPE_\w+), value: ['"]?([^'"}]+?)['"]? }/g),
    ([, name = '', value = '']) => [name, value.replace('$(TROUPE_NODE)', 'troupe-0')],
  )
  const settings = parseOptions({}, { ...Object.fromEntries(given), TROUPE_SECRET: 'x'.repeat(64) })
  expect(settings).toMatchObject({ founders: 3, dataDir: '/data', join: [{ host: 'troupe', port: 7400 }] })
  for (const field of ['clusterIP: None', 'publishNotReadyAddresses: true', 'podManagementPolicy: Parallel'])
    expect(text).toContain(field)
})

test('the manifest for Kubernetes probes the HTTP port of the node, and lets only one of three pods be evicted at a time', () => {
  const documents = textOf('kubernetes.yaml').split('\n---\n')
  const ofKind = (kind: string) => documents.find((document) => document.includes(`\nkind: ${kind}\n`)) ?? ''
  const [budget, pods] = [ofKind('PodDisruptionBudget'), ofKind('StatefulSet')]
  expect(pods).toMatch(/livenessProbe:\s+httpGet: { path: \/live, port: http }/)
  expect(pods).toMatch(/readinessProbe:\s+httpGet: { path: \/ready, port: http }/)
  expect(pods).toContain(`{ name: http, containerPort: ${found(pods, /TROUPE_HTTP, value: "0\.0\.0\.0:(\d+)"/)} }`)
  expect(pods).toContain('replicas: 3\n')
  expect(budget).toContain('maxUnavailable: 1\n')
  expect(budget).toContain(`matchLabels: ${found(pods, /template:\s+metadata:\s+labels: (.+)/)}`)
  expectCommandExists(pods)
})

test('in the file for Docker Compose all settings are valid, and each node has its own name, address and volume', () => {
  const text = textOf('compose.yaml')
  const shared = Array.from(text.matchAll(/^ {2}(TROUPE_\w+): (.+)$/gm), ([, name, value]) => [name, value])
  const services = found(text, /\nservices:\n([\s\S]+)\nvolumes:/)
    .split(/^ {2}(?=\w)/m)
    .slice(1)
  const names = services.map((service) => found(service, /^(\w+):/))
  expect(names).toHaveLength(3)
  for (const [at, service] of services.entries()) {
    const name = names[at]
    const own = Array.from(service.matchAll(/(TROUPE_\w+): "?([\w:]+)/g), ([, variable, value]) => [variable, value])
    const settings = parseOptions({}, { ...Object.fromEntries([...shared, ...own]), TROUPE_SECRET: 'x'.repeat(64) })
    const port = settings.listen?.port
    expect(settings).toMatchObject({
      node: name,
      advertise: { host: name, port },
      join: names.map((host) => ({ host, port })),
    })
    for (const part of ['<<: *node', '<<: *environment', `volumes: ["${name}:${settings.dataDir}"]`])
      expect(service).toContain(part)
    expect(found(text, /\nvolumes:\n([\s\S]+)/)).toContain(`  ${name}:`)
  }
  expect(text).toContain(`fetch('http://127.0.0.1:${found(text, /TROUPE_HTTP: 0\.0\.0\.0:(\d+)/)}/ready')`)
  expect(text).toMatch(/TROUPE_SECRET: \$\{TROUPE_SECRET:\?/)
  expectCommandExists(text)
})

test('the systemd unit has only valid settings, and restarts a failed service any number of times', () => {
  const text = textOf('troupe.service')
  const given = Array.from(text.matchAll(/^(?:# +|Environment=)(TROUPE_\w+)=(.+)$/gm), ([, name = '', value = '']) => [
    name,
    name === 'TROUPE_SECRET' ? 'x'.repeat(64) : value,
  ])
  expect(parseOptions({}, Object.fromEntries(given))).toMatchObject({ node: 'n1', dataDir: '/var/lib/troupe' })
  expect(text).toContain('StartLimitIntervalSec=0')
  expect(text).toContain('Type=exec')
})
