import { describe, expect, test } from 'vitest'
import { parse } from 'yaml'
import { formatAddress } from '../../../src/api/runtime/address.ts'
import { parseOptions } from '../../../src/api/runtime/options.ts'
import { foundersOf } from '../../../src/platform/engine/founders.ts'
import { textOf } from '../../guide/blocks.ts'
import { CHART, has, helm, render, variablesOf } from './helm.ts'

test('the chart has the version of the package, and the user of the image', () => {
  expect(parse(textOf('deploy/chart/Chart.yaml')).version).toBe(JSON.parse(textOf('package.json')).version)
  const { runAsUser, fsGroup } = parse(textOf('deploy/chart/values.yaml')).podSecurityContext
  expect(textOf('Dockerfile')).toContain(`USER ${runAsUser}:${fsGroup}\n`)
})

test('the package ships the chart', () => {
  expect(JSON.parse(textOf('package.json')).files).toContain('deploy')
})

describe.skipIf(!has('helm'))('the values of the chart', () => {
  test.each([
    ['image=', '`image` is missing'],
    ['secretName=', '`secretName` is missing'],
    ['replicaCount=3', 'replicaCount'],
    ['roles=auto', 'must be one of'],
    ['replicas=2', 'from 3 to 64, got 2'],
    ['replicas=65', 'from 3 to 64, got 65'],
    ['application.port=7480', 'not be a port of Troupe, got 7480'],
    ['storage.size=10GB', 'such as 10Gi, got 10GB'],
    ['terminationGracePeriodSeconds=30', 'at least 35, got 30'],
    ['lifecycle.preStop.sleep.seconds=30', 'at least 65, got 60'],
    ['podLabels.app\\.kubernetes\\.io/name=shop', 'must not have app.kubernetes.io/name'],
    ['tls.issuer=a,tls.secretName=b', 'both set'],
    ['tls.trustBundle=trust', 'set `tls.issuer` or `tls.secretName`'],
    ['zoneLabel=zone', 'needs `spread: zones`'],
    ['spread=zones', 'needs Kubernetes 1.35'],
    ['autoscaling.enabled=true,roles=manual', 'needs `roles: automatic`'],
    ['autoscaling.enabled=true,replicas=8', 'from `replicas` (8) to 64, got 7'],
    ['autoscaling.enabled=true,resources=null', 'needs `resources.requests.cpu`'],
    ['backup.s3=s3://shop,backup.claimName=b', 'both set'],
    ['backup.s3=s3://ann:password@shop', 'the form s3://BUCKET/PREFIX'],
    ['backup.s3=s3://shop,backup.endpoint=minio:9000', 'must be a URL'],
    ['backup.region=eu-west-1', 'need `backup.s3`'],
    ['backup.restore=automatic', 'has no target'],
    ['backup.every=60', 'got 60'],
    ['backup.retention=7', 'got 7'],
    ['env[0].name=TROUPE_JOIN', 'must not have TROUPE_JOIN'],
  ])('Helm refuses %s, and says why', async (values, reason) => {
    await expect(render([values], '1.34.0')).rejects.toThrow(reason)
  })

  test('Helm refuses a release whose name no service can have', async () => {
    await expect(helm(['template', 'shop.eu', CHART], [])).rejects.toThrow('got "shop.eu"')
  })

  test.each(['automatic', 'manual'])('with %s roles, only the first three pods may found a cluster', async (roles) => {
    const { set } = await render([`roles=${roles}`])
    const founders = [0, 1, 2, 3, 10].map((ordinal) => {
      const variables = variablesOf(set.spec.template.spec.containers[0], `shop-${ordinal}`, 'a')
      const { join, founders } = parseOptions({}, variables)
      return foundersOf(variables.TROUPE_ADVERTISE ?? '', join.map(formatAddress), founders)
    })
    expect(founders).toEqual([3, 3, 3, 0, 0])
  })

  test('a pod is ready only after it has been well for ten seconds', async () => {
    const { periodSeconds = 10, successThreshold = 1 } = (await render([])).set.spec.template.spec.containers[0]
      .readinessProbe
    expect((successThreshold - 1) * periodSeconds).toBe(10)
  })

  test.each([
    ['terminationGracePeriodSeconds=35', '25s'],
    ['terminationGracePeriodSeconds=300,lifecycle.preStop.sleep.seconds=5', '285s'],
  ])('with %s, a node has %s to stop', async (values, time) => {
    const { set } = await render([values])
    expect(variablesOf(set.spec.template.spec.containers[0], 'shop-0', 'a').POD_STOP_TIMEOUT).toBe(time)
  })

  test("a trust bundle takes the place of the authority in the certificate's Secret", async () => {
    const { spec } = (await render(['tls.issuer=ours,tls.trustBundle=trust,tls.trustBundleKey=all.pem'])).set.spec
      .template
    expect(variablesOf(spec.containers[0], 'shop-0', 'a').TROUPE_TLS_AUTHORITY).toBe('/run/troupe/trust/ca.crt')
    expect(spec.containers[0].volumeMounts).toContainEqual({
      name: 'trust-bundle',
      mountPath: '/run/troupe/trust',
      readOnly: true,
    })
    expect(spec.volumes).toContainEqual({
      name: 'trust-bundle',
      configMap: { name: 'trust', items: [{ key: 'all.pem', path: 'ca.crt' }] },
    })
  })

  test('the usual values reach the pod, and the chart keeps its own labels and rules beside them', async () => {
    const required = 'requiredDuringSchedulingIgnoredDuringExecution'
    const { set } = await render([
      'podLabels.team=sales,priorityClassName=high,initContainers[0].name=migrate,lifecycle.preStop.sleep.seconds=5',
      `affinity.podAntiAffinity.${required}[0].topologyKey=rack,affinity.nodeAffinity.${required}.nodeSelectorTerms=null`,
    ])
    expect(set.spec.template).toMatchObject({
      metadata: { labels: { team: 'sales', 'app.kubernetes.io/instance': 'shop' } },
      spec: {
        priorityClassName: 'high',
        initContainers: [{ name: 'migrate' }],
        containers: [{ lifecycle: { preStop: { sleep: { seconds: 5 } } } }],
        affinity: {
          nodeAffinity: {},
          podAntiAffinity: { [required]: [{ topologyKey: 'rack' }, { topologyKey: 'kubernetes.io/hostname' }] },
        },
      },
    })
    const zoned = await render(['spread=zones,topologySpreadConstraints[0].topologyKey=rack'])
    expect(zoned.set.spec.template.spec).toMatchObject({
      topologySpreadConstraints: [{ topologyKey: 'rack' }, { topologyKey: 'topology.kubernetes.io/zone' }],
    })
  })

  test('the values for S3 become an option that Troupe accepts', async () => {
    const backup = ['s3=s3://shop/eu', 'endpoint=http://minio:9000', 'region=eu', 'retention=7d', 'keySecretName=key']
    const login = ['addressing=virtual', 'credentials=BACKUP']
    const { set } = await render([...backup, ...login].map((value) => `backup.${value}`))
    const variables = variablesOf(set.spec.template.spec.containers[0], 'shop-0', 'a')
    expect(decodeURIComponent(variables.TROUPE_BACKUP ?? '')).toBe(
      's3://shop/eu?every=1h&retention=7d&restore=manual&endpoint=http://minio:9000&region=eu&addressing=virtual&credentials=BACKUP&key=/run/troupe/backup/age.key',
    )
    expect(() => parseOptions({}, variables)).not.toThrow()
  })
})
