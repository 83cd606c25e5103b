import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { parse } from 'yaml'
import { filesOf, LAST_RELEASE } from '../../../scripts/released/releases.mjs'
import { hasEtcd } from '../../adapter/etcd-server.ts'
import { blocks } from '../../guide/blocks.ts'
import { endAll, until } from '../../process/os-process.ts'
import { type ControlPlane, startControlPlane } from './control-plane.ts'
import { CHART, has, helm } from './helm.ts'

const NAMESPACE = { metadata: { name: 'prod', labels: { 'pod-security.kubernetes.io/enforce': 'restricted' } } }
/** This takes the place of cert-manager's definition, and accepts all fields. */
const CERTIFICATES = {
  metadata: { name: 'certificates.cert-manager.io' },
  spec: {
    group: 'cert-manager.io',
    scope: 'Namespaced',
    names: { kind: 'Certificate', plural: 'certificates' },
    versions: [
      {
        name: 'v1',
        served: true,
        storage: true,
        schema: { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } },
      },
    ],
  },
}
const GUIDE = ['guide', 'reference']
  .flatMap((part) => blocks(`docs/${part}/operate/kubernetes.md`, 'yaml'))
  .flatMap((block) => Object.entries(parse(block)))
  .map(([name, value]) => `--set-json=${name}=${JSON.stringify(value)}`)

const hasPrograms = hasEtcd && ['helm', 'kube-apiserver', 'kube-controller-manager', 'curl'].every(has)

describe.skipIf(!hasPrograms)('the chart on an API server of Kubernetes', () => {
  let plane: ControlPlane
  beforeAll(async () => {
    plane = await startControlPlane()
    await plane.call('/apis/apiextensions.k8s.io/v1/customresourcedefinitions', 'POST', CERTIFICATES)
    await plane.call('/api/v1/namespaces', 'POST', NAMESPACE)
    await until(() => plane.call('/apis/cert-manager.io/v1').then(Boolean, () => false))
    return () => plane.end()
  })
  afterAll(endAll)

  const install = (release: string, values: readonly string[], words: readonly string[] = [], chart = CHART) =>
    helm(
      ['upgrade', '--install', release, chart, '--namespace=prod', `--kubeconfig=${plane.kubeconfig}`, ...words],
      values,
    )
  const setOf = (release: string) => `/apis/apps/v1/namespaces/prod/statefulsets/${release}`

  test.each([
    ['the defaults', 'plain', [], []],
    ['the values of the guide', 'guide', ['zoneLabel=zone'], GUIDE],
    [
      'the other values, and the longest name',
      'n'.repeat(52),
      [
        'roles=manual,spread=none,tls.secretName=tls,backup.claimName=backups,storage.className=fast',
        'volumes[0].name=cache,volumeMounts[0].name=cache,volumeMounts[0].mountPath=/cache',
        'tls.trustBundle=trust,podLabels.team=sales,lifecycle.preStop.sleep.seconds=5',
      ],
      [],
    ],
  ])('with %s, Kubernetes creates three restricted pods under one budget', async (_, release, values, words) => {
    await install(release, values, words)
    await expect.poll(() => plane.call(setOf(release))).toMatchObject({ status: { replicas: 3 } })
    await expect
      .poll(() => plane.call(`/apis/policy/v1/namespaces/prod/poddisruptionbudgets/${release}`))
      .toMatchObject({ status: { expectedPods: 3, desiredHealthy: 2 } })
  })

  test('an installation of the last release can be upgraded, also with only the values that it had', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'troupe-chart-'))
    onTestFinished(() => rmSync(folder, { recursive: true }))
    for (const [name, text] of filesOf(LAST_RELEASE, ['deploy/chart'])) {
      mkdirSync(dirname(join(folder, name)), { recursive: true })
      writeFileSync(join(folder, name), text)
    }
    await install('released', ['tls.secretName=tls'], [], join(folder, 'deploy/chart'))
    await install('released', ['podLabels.team=sales,tls.trustBundle=trust'], ['--reuse-values'])
    expect(await plane.call(setOf('released'))).toMatchObject({
      spec: { replicas: 3, template: { metadata: { labels: { team: 'sales' } } } },
    })
  })

  test('the server refuses a field that Kubernetes does not know', async () => {
    await expect(install('wrong', ['securityContext.readOnly=true'])).rejects.toThrow('readOnly')
  })

  test.each([
    ['with', 'autoscaling.enabled=true'],
    ['without', 'replicas=5'],
  ])('upgrades with an autoscaler keep the pods of a release that began %s one', async (name, first) => {
    await install(name, [first])
    // The autoscaler raises the one default pod to its minimum, and must not do so after the next line.
    await expect.poll(() => plane.call(setOf(name))).not.toMatchObject({ spec: { replicas: 1 } })
    await plane.call(`${setOf(name)}/scale`, 'PUT', { metadata: { name }, spec: { replicas: 5 } })
    for (const image of ['image=shop:2', 'image=shop:3']) {
      await install(name, ['autoscaling.enabled=true', image])
      expect(await plane.call(setOf(name))).toMatchObject({ spec: { replicas: 5 } })
    }
  })
})
