import { describe, expect, test } from 'vitest'
import { parse } from 'yaml'
import { parseOptions } from '../../../src/api/runtime/options.ts'
import { textOf } from '../../guide/blocks.ts'
import { CHART, has, helm, render, variablesOf } from './helm.ts'

test('the chart has the version of the package, and the user of the image', () => {
  expect(parse(textOf('examples/deploy/chart/Chart.yaml')).version).toBe(JSON.parse(textOf('package.json')).version)
  const { runAsUser, fsGroup } = parse(textOf('examples/deploy/chart/values.yaml')).podSecurityContext
  expect(textOf('Dockerfile')).toContain(`USER ${runAsUser}:${fsGroup}\n`)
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
    ['tls.issuer=a,tls.secretName=b', 'both set'],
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

  test('the values for S3 become an option that Troupe accepts', async () => {
    const backup = ['s3=s3://shop/eu', 'endpoint=http://minio:9000', 'region=eu', 'retention=7d', 'keySecretName=key']
    const { set } = await render(backup.map((value) => `backup.${value}`))
    const variables = variablesOf(set.spec.template.spec.containers[0], 'shop-0', 'a')
    expect(decodeURIComponent(variables.TROUPE_BACKUP ?? '')).toBe(
      's3://shop/eu?every=1h&retention=7d&restore=manual&endpoint=http://minio:9000&region=eu&key=/run/troupe/backup/age.key',
    )
    expect(() => parseOptions({}, variables)).not.toThrow()
  })
})
