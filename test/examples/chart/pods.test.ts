import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { generateX25519Identity } from 'age-encryption'
import { describe, expect, onTestFailed, onTestFinished, test } from 'vitest'
import { CertificateFolder } from '../../unit/platform/network/certificate-files.ts'
import { has, render } from './helm.ts'
import { hasPodNetwork } from './pod-network.ts'
import { Pods } from './pods.ts'

const APPLICATION = [process.execPath, fileURLToPath(new URL('application.mjs', import.meta.url))]
const CREDENTIALS = {
  TROUPE_SECRET_FILE: '/run/troupe/cluster/secret',
  TROUPE_TLS_CERTIFICATE: '/run/troupe/tls/tls.crt',
  TROUPE_TLS_KEY: '/run/troupe/tls/tls.key',
  TROUPE_TLS_AUTHORITY: '/run/troupe/tls/ca.crt',
}

/** Renders the chart with TLS, and issues the certificate for which it asks. */
async function install(...values: readonly string[]): Promise<Pods> {
  const rendered = await render(['tls.issuer=ours', ...values])
  const [pods, issuer] = [new Pods(rendered), new CertificateFolder()]
  onTestFailed(() => console.error(pods.log))
  onTestFinished(() => pods.end())
  pods.write('shop', { secret: 'x'.repeat(64) })
  for (const { spec } of rendered.certificates) {
    const isForNodes = spec.usages.includes('server auth') && spec.usages.includes('client auth')
    const { certificate, key } = issuer.issue('peers', { hosts: [...spec.dnsNames, ...spec.ipAddresses], isForNodes })
    pods.write(spec.secretName, { 'tls.crt': certificate, 'tls.key': key, 'ca.crt': issuer.authority.certificate })
  }
  issuer.remove()
  return pods
}

/** Sends requests to the application, at one of its addresses after the other. */
function callerOf(pods: Pods, addresses: () => readonly string[]) {
  let turn = 0
  return async (path: string) =>
    JSON.parse(await pods.network.get(`http://${addresses()[turn++ % addresses().length]}:3000${path}`))
}

/** Scales from 3 to 5 pods, replaces each pod, scales back, and replaces a volume. No write may fail meanwhile. */
async function operate(pods: Pods, call: ReturnType<typeof callerOf>): Promise<readonly string[]> {
  const keys: string[] = []
  let isDone = false
  const write = async () => {
    for (; !isDone; await sleep(200)) keys.push(await call(`/set/${keys.length}`))
  }
  const change = async () => {
    await pods.start(3, 4)
    await expect.poll(async () => (await call('/status')).members).toHaveLength(5)
    for (const ordinal of [4, 3, 2, 1, 0]) {
      await pods.stop(ordinal)
      await pods.start(ordinal)
    }
    // If somebody lowers `replicas` by two, Kubernetes stops both pods at once.
    await pods.stop(4, 3)
    await pods.stop(1)
    pods.deleteVolumes(1)
    await pods.start(1)
  }
  await Promise.all([
    write(),
    change().finally(() => {
      isDone = true
    }),
  ])
  expect(await call(`/get/${keys.join()}`)).toEqual(keys)
  expect(pods.log).not.toContain('UNAUTHENTICATED')
  return keys
}

describe.skipIf(!hasPodNetwork || !['helm', 'bwrap', 'curl'].every(has))('the pods of the chart, as processes', () => {
  test('the replicas of an application scale and roll without a failed write, and return from their backup', async () => {
    const pods = await install(
      `command={${APPLICATION.join()}},application.port=3000,application.readyPath=/health`,
      'autoscaling.enabled=true,spread=zones',
      'backup.claimName=backups,backup.every=10s,backup.restore=automatic,backup.keySecretName=key',
    )
    pods.write('key', { 'age.key': await generateX25519Identity() })
    await pods.start(0, 1, 2)
    const call = callerOf(pods, () => pods.ready)
    await expect.poll(() => call('/status')).toMatchObject({ members: [0, 1, 2].map((at) => ({ zone: `zone-${at}` })) })
    const keys = await operate(pods, call)
    expect(await pods.exec(0, 'members', '--connect', '127.0.0.1:7400')).toContain('shop-2')

    const writtenAt = new Date().toISOString().replace(/[-:]|\.\d+/g, '')
    const savedAt = async () => (await call('/status')).backup.last?.name.match(/-(\w+Z)-.*\.age$/)?.[1]
    await expect.poll(savedAt, { interval: 1000 }).toSatisfy((time) => time > writtenAt)
    await pods.stop(0, 1, 2)
    pods.deleteVolumes(0, 1, 2, 3, 4)
    await pods.start(0, 1, 2)
    expect(await call(`/get/${keys.join()}`)).toEqual(keys)
  })

  test('separate nodes that share the data scale and roll without a failed write, and start again at new addresses', async () => {
    const pods = await install('roles=manual')
    await pods.start(0, 1, 2)
    const client = await pods.network.add()
    pods.run('client', client, APPLICATION, { ...CREDENTIALS, TROUPE_CONNECT: 'shop.prod.svc:7400' })
    const call = callerOf(pods, () => [client])
    await expect.poll(() => call('/health')).toBe('ready')
    const keys = await operate(pods, call)

    await pods.stop(0, 1, 2)
    await pods.start(0, 1, 2)
    expect(await call(`/get/${keys.join()}`)).toEqual(keys)
    expect(await pods.exec(0, 'members')).toContain('shop-2.shop-peers.prod.svc:7400')
    expect(await pods.exec(0, 'token')).not.toBe('')
  })
})
