/** Recognises production and the hosting platforms by their variables. */

type Environment = Readonly<Record<string, string | undefined>>

export interface Platform {
  readonly name: string
  /** Whether the variables are those of any kind of service on the platform, or of its emulator. */
  readonly matches: (environment: Environment) => unknown
  /** On a platform without volumes, the places whose mounts end with an instance, unless they are remote. */
  readonly temporary?: RegExp
}

const ANY = /^/

/** The first match counts, because some platforms run on Lambda or Kubernetes, and pass their variables on. */
const PLATFORMS: readonly Platform[] = [
  { name: 'Vercel', matches: (all) => all.VERCEL_REGION, temporary: ANY },
  { name: 'AWS Lambda', matches: (all) => all.AWS_LAMBDA_FUNCTION_NAME, temporary: ANY },
  // Dokku sets this variable too, and has volumes.
  { name: 'Heroku', matches: (all) => all.DYNO, temporary: /^\/(app|tmp)$/ },
  {
    name: 'Cloud Run',
    matches: (all) => (all.K_SERVICE || all.CLOUD_RUN_JOB || all.CLOUD_RUN_WORKER_POOL) && !all.KUBERNETES_SERVICE_HOST,
    temporary: ANY,
  },
  { name: 'Railway', matches: (all) => all.RAILWAY_REPLICA_ID },
  { name: 'Render', matches: (all) => all.RENDER_INSTANCE_ID || all.RENDER === 'true' },
  { name: 'Fly.io', matches: (all) => all.FLY_MACHINE_ID },
  { name: 'Amazon ECS', matches: (all) => all.AWS_EXECUTION_ENV === 'AWS_ECS_FARGATE', temporary: ANY },
  {
    name: 'Amazon ECS',
    matches: (all) => all.AWS_EXECUTION_ENV?.startsWith('AWS_ECS_') || all.ECS_CONTAINER_METADATA_URI_V4,
  },
  { name: 'Kubernetes', matches: (all) => all.KUBERNETES_SERVICE_HOST },
]

/** The variables of the emulators of AWS SAM, the Serverless Framework, Netlify and Firebase. */
const EMULATORS = ['AWS_SAM_LOCAL', 'IS_OFFLINE', 'IS_LOCAL', 'NETLIFY_DEV', 'FUNCTIONS_EMULATOR']

export function platformOf(environment: Environment): Platform | undefined {
  // `vercel dev` names this region.
  const isEmulated = environment.VERCEL_REGION === 'dev1' || EMULATORS.some((name) => environment[name] === 'true')
  return isEmulated ? undefined : PLATFORMS.find(({ matches }) => matches(environment))
}

export function isProduction(environment: Environment): boolean {
  const { NODE_ENV, NEXT_PHASE } = environment
  // `next build` runs the modules of an application, also where its volume is not mounted yet.
  if (NODE_ENV === 'test' || NEXT_PHASE === 'phase-production-build') return false
  return NODE_ENV === 'production' || platformOf(environment) !== undefined
}
