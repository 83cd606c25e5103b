import { once } from 'node:events'
import { chownSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer, connect as dial, type Socket } from 'node:net'
import { join } from 'node:path'
import { TLSSocket } from 'node:tls'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test, vi } from 'vitest'
import { addressOf as addressWith } from '../../src/adapter/postgres/connection/address.ts'
import { Servers } from '../../src/adapter/postgres/connection/servers.ts'
import { defineMap } from '../../src/api/data/map/map.ts'
import { defineQueue } from '../../src/api/message/queue.ts'
import { type PostgresOptions, postgres, postgresSetup } from '../../src/entry/postgres.ts'
import { open } from '../../src/platform/open.ts'
import { endAll, until } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'
import { CertificateFolder, newAuthority } from '../unit/platform/network/certificate-files.ts'
import { RELEASED } from './postgres-released.ts'

const notes = defineMap<string>('notes')
const jobs = defineQueue<string>('jobs')
const certificates = new CertificateFolder()
const ca = certificates.authority.certificate
const issued = certificates.issue('server', { hosts: ['engine.test'] })
const tls = { ca, servername: 'engine.test' }

const ends: (() => unknown)[] = []
let server: Postgres
let schema = ''
let tests = 0
let warnings: string[] = []

beforeEach(() => {
  schema = `test_${tests++}`
  warnings = []
  vi.spyOn(process, 'emitWarning').mockImplementation((warning) => void warnings.push(`${warning}`))
})
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end()
  vi.restoreAllMocks()
})
afterAll(async () => {
  await server?.end()
  await endAll()
  certificates.remove()
})

async function connect(address: string, options?: PostgresOptions) {
  const patient = `${address}${address.includes('?') ? '&' : '?'}connect_timeout=120`
  const troupe = await open({ driver: postgres(patient, { schema, ...options }) })
  ends.push(() => troupe.close())
  return troupe
}

function addressOf(login: string, query = ''): string {
  return `postgres://${login}@localhost:${server.port}/postgres${query}`
}

/** Writes a file that only the server may read, as PostgreSQL demands for its key. */
function serverFile(name: string, content: string): string {
  const path = join(server.directory, name)
  writeFileSync(path, content, { mode: 0o600 })
  if (server.user.user !== undefined) chownSync(path, server.user.user, server.user.user)
  return path
}

/** Listens like the proxy of a provider. Returns its port. */
async function proxy(serve: (socket: Socket) => Promise<void>): Promise<number> {
  const listener = createServer((socket) => {
    ends.push(() => socket.destroy())
    serve(socket.on('error', () => {})).catch(() => {})
  })
  await once(listener.listen(0, '127.0.0.1'), 'listening')
  ends.push(() => listener.close())
  return (listener.address() as AddressInfo).port
}

/** The error of a proxy, which has a severity, a code and a text, and nothing else. */
function refusal(text: string): Buffer {
  const message = Buffer.from(`E....SFATAL\0CXX000\0M${text}\0\0`)
  message.writeInt32BE(message.length - 1, 1)
  return message
}

function passOn(socket: Socket, startup: Buffer): void {
  const far = dial(server.port, '127.0.0.1').on('error', () => {})
  ends.push(() => far.destroy())
  far.write(startup)
  socket.pipe(far).pipe(socket)
}

describe.skipIf(Postgres.programs() === undefined)('hosted PostgreSQL (skipped without PostgreSQL)', () => {
  beforeAll(async () => {
    server = await Postgres.start()
    await server.run(`SET password_encryption = 'scram-sha-256';
      CREATE ROLE owner LOGIN PASSWORD 'secret'; CREATE ROLE iam LOGIN PASSWORD 'secret';
      GRANT CREATE ON DATABASE postgres TO owner, iam; CREATE ROLE "app.project" LOGIN`)
    serverFile(
      'data/pg_hba.conf',
      `local all all trust
hostssl all owner 127.0.0.1/32 scram-sha-256
hostssl all iam 127.0.0.1/32 password
host all test,"app.project" 127.0.0.1/32 trust`,
    )
    await server.set('ssl_cert_file', serverFile('server.pem', issued.certificate))
    await server.set('ssl_key_file', serverFile('server-key.pem', issued.key))
    await server.set('ssl', 'on')
  })

  test.each(['require', 'verify-ca', 'verify-full', 'disable', 'verify-ca&uselibpqcompat=true'])(
    'the option `tls` applies to an address with sslmode=%s',
    async (mode) => {
      await connect(addressOf('owner:secret', `?sslmode=${mode}`), { tls })
      expect(warnings).toEqual([])
    },
  )

  test('a file that the address names and the option `tls` work together', async () => {
    const query = `?sslmode=verify-full&sslrootcert=${certificates.file('authority.pem', ca)}`
    await connect(addressOf('owner:secret', query), { tls: { servername: 'engine.test' } })
    const missing = connect(addressOf('owner:secret', `${query}.old`))
    await expect(missing).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: expect.stringContaining('`sslrootcert`'),
    })
  })

  test.each([
    ['an unknown authority', '?sslmode=require', {}, '`tls.ca`'],
    ['another name in the certificate', '', { tls: { ca } }, '`tls.servername`'],
    ['a server that demands TLS, as RDS does', '', {}, 'set `tls`'],
  ])('`open` names the remedy for %s', async (_, query, options, remedy) => {
    const refused = connect(addressOf('owner:secret', query), options)
    await expect(refused).rejects.toMatchObject({ code: 'UNAUTHENTICATED', message: expect.stringContaining(remedy) })
  })

  test('an address can weaken the check of the certificate as with `pg`, but a given authority counts', async () => {
    await connect(addressOf('owner:secret', '?sslmode=no-verify'))
    await connect(addressOf('owner:secret', '?sslmode=require&uselibpqcompat=true'))
    await connect(addressOf('owner:secret', '?sslmode=verify-ca&uselibpqcompat=true'), { tls: { ca } })
    const unknown = connect(addressOf('owner:secret', '?sslmode=require&uselibpqcompat=true'), {
      tls: { ca: newAuthority('other').certificate },
    })
    await expect(unknown).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
  })

  test('a login with `channel_binding=require` is bound to its channel, or refused', async () => {
    await connect(addressOf('owner:secret', '?sslmode=require&channel_binding=require'), { tls })
    expect(warnings).toEqual([])
    const trusted = connect(addressOf('test', '?channel_binding=require'), { tls })
    await expect(trusted).rejects.toMatchObject({
      code: 'UNAUTHENTICATED',
      message: expect.stringContaining('channel binding'),
    })
  })

  test('a program logs in with a new token after its old one has expired, as with IAM on RDS', async () => {
    const tokenOf = (at: number): string => `db.test:5432/?Action=connect&X-Amz-Signature=${`${at}`.repeat(900)}`
    let issue = 1
    await server.run(`ALTER ROLE iam PASSWORD '${tokenOf(issue)}'`)
    const troupe = await connect(addressOf('iam', '?sslmode=verify-full'), {
      tls,
      password: async () => tokenOf(issue),
    })
    await server.run(`ALTER ROLE iam PASSWORD '${tokenOf(++issue)}'`)
    await server.run("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'iam'")
    await expect
      .poll(() =>
        troupe
          .map(notes)
          .get('a')
          .catch(({ code }) => code),
      )
      .toBeUndefined()
  })

  test('no message of Troupe quotes the error of a function for the password', async () => {
    const cause = new Error('the vault refuses the key hunter2')
    const driver = postgres(addressOf('iam', '?sslmode=verify-full'), { tls, password: () => Promise.reject(cause) })
    const messageOf = () => driver.connect?.({ timeout: 1000 }).catch(({ message }) => message)
    await expect.poll(messageOf, { timeout: 60_000 }).toMatch(/function that returns the password|hunter2/)
    expect(await messageOf()).not.toContain('hunter2')
    await driver.close()
  })

  test('a server without `fsync` is accepted if it is Neon, or with `durability`, which the receipts then show', async () => {
    ends.push(() => server.set('fsync', 'on'))
    await server.set('fsync', 'off')
    await expect(connect(server.address)).rejects.toThrow("`durability: 'os'`")
    const troupe = await connect(server.address, { durability: 'os' })
    expect((await troupe.map(notes).set('a', 'note')).receipt.durability).toBe('os')
    expect((await troupe.queue(jobs).send('job')).receipt.durability).toBe('os')
    const neon = await connect(`${server.address}?options=-c%20neon.timeline_id%3D70a96b36`)
    expect((await neon.map(notes).set('a', 'note')).receipt.durability).toBe('disk')
  })

  test("a proxy like Neon's gets the server's name and the endpoint, and `open` waits until its server is awake", async () => {
    const logins: string[] = []
    const port = await proxy(async (plain) => {
      await once(plain, 'data')
      plain.write('S')
      const socket = new TLSSocket(plain, { isServer: true, cert: issued.certificate, key: issued.key })
      const [startup] = await once(
        socket.on('error', () => {}),
        'data',
      )
      logins.push(`${Reflect.get(socket, 'servername')} ${/endpoint=[\w-]+/.exec(`${startup}`)?.[0] ?? null}`)
      if (logins.length < 3) return void socket.end(refusal("Couldn't connect to compute node"))
      passOn(socket, startup)
    })
    const query = '?sslmode=require&options=-c%20neon.endpoint%3Dep-calm-1'
    await (await connect(`postgres://test@127.0.0.1:${port}/postgres${query}`, { tls })).map(notes).set('a', 'note')
    expect([...new Set(logins)]).toEqual(['engine.test endpoint=ep-calm-1'])
  })

  test('a cancel request passes a proxy that only takes TLS', async () => {
    const port = await proxy(async (plain) => {
      await once(plain, 'data')
      plain.write('S')
      const socket = new TLSSocket(plain, { isServer: true, cert: issued.certificate, key: issued.key })
      socket.on('error', () => {}).once('data', (first: Buffer) => passOn(socket, first))
    })
    const address = addressWith(`postgres://test@127.0.0.1:${port}/postgres`, tls)
    const client = await new Servers({ address, password: undefined }).dial()
    ends.push(() => client.end())
    const outcome = client.query('SELECT pg_sleep(1000)').catch(({ code }) => code)
    await expect.poll(() => Promise.race([outcome, client.cancelStatement()])).toBe('57014')
  })

  test("`open` explains the user's name when a pooler like Supabase's does not know it", async () => {
    const port = await proxy(async (socket) => {
      await once(socket, 'data')
      socket.end(refusal('Tenant or user not found'))
    })
    const refused = connect(`postgres://postgres@127.0.0.1:${port}/postgres`)
    await expect(refused).rejects.toMatchObject({
      code: 'UNAUTHENTICATED',
      message: expect.stringContaining('postgres.PROJECT'),
    })
  })

  test('`open` blames the address for a parameter that the server does not know', async () => {
    await expect(connect(`${server.address}?options=-c%20colour%3Dred`)).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
    })
  })

  test("`open` fails while the anonymous role of Supabase may use the driver's tables", async () => {
    await server.run('CREATE ROLE anon')
    await connect(server.address)
    expect(warnings).toEqual([])
    await server.run(`GRANT USAGE ON SCHEMA ${schema} TO anon; GRANT ALL ON ALL TABLES IN SCHEMA ${schema} TO anon`)
    const remedy = `REVOKE ALL ON ALL TABLES IN SCHEMA ${schema} FROM anon`
    await expect(connect(server.address)).rejects.toMatchObject({
      code: 'UNSUPPORTED',
      message: expect.stringContaining(remedy),
    })
    await server.run(remedy)
    await connect(server.address)
  })

  test('other programs find the listener of a program whose address has an `application_name`', async () => {
    const troupe = await connect(`${server.address}?application_name=shop`)
    troupe.queue(jobs).work(() => {})
    const has = async (name: string) =>
      (await server.run(`SELECT count(*) FROM pg_stat_activity WHERE application_name LIKE '${name}'`)) !== '0'
    await until(() => has(`troupe.${schema}.%`))
    await until(() => has('shop'))
    expect(await has(`troupe.${schema}.%`)).toBe(true)
  })

  const user = 'app.project'
  const forbidden = { code: 'FORBIDDEN', message: expect.stringContaining('postgresSetup') }

  test('a user who may only log in can work after an administrator has run the SQL of `postgresSetup`', async () => {
    await expect(connect(addressOf(user), { codec: 'json' })).rejects.toMatchObject(forbidden)
    for (const _ of ['first', 'again']) await server.runFile(postgresSetup({ user, schema, codec: 'json' }))
    const troupe = await connect(addressOf(user), { codec: 'json' })
    troupe.queue(jobs).work(({ value }, { set }) => set(notes, 'a', value))
    await troupe.queue(jobs).send('note')
    await expect.poll(async () => (await troupe.map(notes).get('a'))?.value).toBe('note')
  })

  test('the SQL of `postgresSetup` upgrades the tables of 0.2.0 for a user who does not own them', async () => {
    await server.runFile(`CREATE SCHEMA ${schema}; ${RELEASED[0]?.replaceAll('@.', `${schema}.`)};
      TRUNCATE ${schema}.about; INSERT INTO ${schema}.about VALUES (1, 1, 'troupe');
      GRANT USAGE ON SCHEMA ${schema} TO "${user}"; GRANT ALL ON ALL TABLES IN SCHEMA ${schema} TO "${user}"`)
    await expect(connect(addressOf(user))).rejects.toMatchObject(forbidden)
    await server.runFile(postgresSetup({ user, schema }))
    await (await connect(addressOf(user))).map(notes).set('a', 'note', { ttl: 60_000 })
  })

  test('the statements of 0.3.0 keep their rights when another user upgrades the tables', async () => {
    await server.runFile(`CREATE ROLE keeper; CREATE SCHEMA ${schema} AUTHORIZATION keeper; SET ROLE keeper;
      ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC;
      ${RELEASED.slice(0, 3).join('').replaceAll('@.', `${schema}.`)};
      TRUNCATE ${schema}.about; INSERT INTO ${schema}.about VALUES (3, 1, 'troupe');
      ${postgresSetup({ user, schema }).split('END $setup$;')[1]}
      ${postgresSetup({ user: 'keeper', schema })}`)
    const write = `SELECT at FROM ${schema}.write('notes', '{a}', '{b}', '{NULL}', NULL, NULL, NULL)`
    expect(await server.run(`SET ROLE "${user}"; ${write}`)).toBe('1')
    expect(await server.run(`SET ROLE "${user}"; SELECT ${schema}.clear('notes', NULL)`)).toBe('1')
    expect(await server.run(`SELECT has_table_privilege('iam', '${schema}.guards', 'SELECT')`)).toBe('f')
  })

  test('a user who owns the schema needs no other right', async () => {
    await server.run(`CREATE SCHEMA ${schema} AUTHORIZATION "${user}"`)
    const map = (await connect(addressOf(user))).map(notes)
    await map.set('a', 'note')
    expect((await map.get('a'))?.value).toBe('note')
  })
})

describe('the arguments of the driver for PostgreSQL', () => {
  test.each([
    'postgres://app:hun#ter2@db/shop',
    'postgres://app:hunter2@a:5432,/shop',
    'postgres://app:hunter2@a:0,b/shop',
    'postgres://app@/shop?host=a,b,c&port=1,2&password=hunter2',
  ])('the address %s is refused without showing its password', (address) => {
    expect(() => postgres(address)).toThrow(/^the address of PostgreSQL must be (?!.*ter2)/)
  })

  test('an address with several hosts cannot ask for a standby', () => {
    expect(() => postgres('postgres://a,b/shop?target_session_attrs=standby')).toThrow('`target_session_attrs`')
  })

  test("`postgresSetup` keeps the user's name as text, and refuses a missing one", () => {
    expect(postgresSetup({ user: 'a"; @.$setup$' })).toContain('GRANT USAGE ON SCHEMA "troupe" TO "a""; @.$setup$";')
    expect(() => postgresSetup({ user: '' })).toThrow('`user` must be the name of a role')
  })
})
