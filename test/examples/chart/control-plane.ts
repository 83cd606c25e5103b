/** The API server of Kubernetes on loopback, with some controllers. It has no machines, so its pods never run. */

import { generateKeyPairSync, randomUUID } from 'node:crypto'
import { EtcdServer } from '../../adapter/etcd-server.ts'
import { endAll, freePorts, OsProcess, until } from '../../process/os-process.ts'
import { CertificateFolder } from '../../unit/platform/network/certificate-files.ts'
import { PATH } from './helm.ts'

export interface ControlPlane {
  readonly kubeconfig: string
  /** Resolves with the answer, and rejects if the server refuses. */
  call(path: string, method?: 'GET' | 'POST' | 'PUT', body?: object): Promise<unknown>
  end(): Promise<void>
}

export async function startControlPlane(): Promise<ControlPlane> {
  const [etcd, [port]] = await Promise.all([EtcdServer.start(), freePorts(1)])
  const [folder, token, url] = [new CertificateFolder(), randomUUID(), `https://127.0.0.1:${port}`]
  const { tlsCertificate, tlsKey, tlsAuthority } = folder.write('server')
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const signingKey = folder.file('signing-key', privateKey.export({ type: 'sec1', format: 'pem' }).toString())
  const server = run('kube-apiserver', {
    'bind-address': '127.0.0.1',
    'advertise-address': '127.0.0.1',
    'endpoint-reconciler-type': 'none',
    'secure-port': port,
    'etcd-servers': etcd.address,
    'tls-cert-file': tlsCertificate,
    'tls-private-key-file': tlsKey,
    'token-auth-file': folder.file('tokens', `${token},test,1,system:masters`),
    'service-account-issuer': url,
    'service-account-key-file': signingKey,
    'service-account-signing-key-file': signingKey,
  })
  const curl = (path: string, ...words: readonly string[]) =>
    new OsProcess('curl', [
      '-s',
      '--fail-with-body',
      '--noproxy',
      '*',
      '--cacert',
      tlsAuthority,
      '--oauth2-bearer',
      token,
      url + path,
      ...words,
    ]).ended
  await until(async () => {
    if (!server.isRunning) throw new Error(`the API server has ended: ${server.stderr.slice(-2000)}`)
    return (await curl('/readyz')).code === 0
  })
  const config = {
    clusters: [{ name: 'test', cluster: { server: url, 'certificate-authority': tlsAuthority } }],
    users: [{ name: 'test', user: { token } }],
    contexts: [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
    'current-context': 'test',
  }
  const kubeconfig = folder.file('kubeconfig', JSON.stringify(config))
  const controllers = 'serviceaccount,statefulset,disruption,horizontalpodautoscaling'
  run('kube-controller-manager', {
    kubeconfig,
    controllers,
    'secure-port': 0,
    'leader-elect': false,
    'horizontal-pod-autoscaler-sync-period': '1s',
  })
  return {
    kubeconfig,
    async call(path, method = 'GET', body?) {
      const { code, stdout } = await curl(path, '-X', method, ...(body ? ['--json', JSON.stringify(body)] : []))
      if (code !== 0) throw new Error(`${method} ${path}: ${stdout}`)
      return JSON.parse(stdout)
    },
    async end() {
      await endAll()
      await etcd.end()
      folder.remove()
    },
  }
}

function run(program: string, flags: Readonly<Record<string, unknown>>): OsProcess {
  const words = Object.entries(flags).map(([name, value]) => `--${name}=${String(value)}`)
  return new OsProcess(program, words, { PATH })
}
