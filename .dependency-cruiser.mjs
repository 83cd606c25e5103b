/** Enforces the layers of `src/`: a file imports its own folder and lower layers only. Type imports count. */

/** From the lowest layer to the highest. Folders of one layer do not see each other, except as `VISIBLE` says. */
const layers = [
  ['base'],
  ['records'],
  ['command', 'protocol', 'sharding', 'telemetry'],
  ['machine'],
  ['wire'],
  ['host'],
  ['cluster'],
  ['driver'],
  ['data', 'message'],
  ['actor', 'entity'],
  ['runtime'],
  ['server'],
  ['platform', 'simulation'],
  ['cli'],
]
const folders = layers.flat()

/** The folders that these folders may import, where that is not "every lower layer". */
const VISIBLE = {
  machine: ['base', 'records', 'command', 'sharding'],
  data: ['base', 'telemetry', 'driver/contract'],
  message: ['base', 'telemetry', 'command/rules', 'data', 'driver/contract'],
  actor: ['base', 'telemetry', 'data', 'message', 'driver/contract'],
  entity: ['base', 'telemetry', 'data', 'message', 'driver/contract'],
}

const engines = '(broker|etcd|kafka|nats|postgres|rabbitmq|redis|sqs)'
/** The only folders that may import Node's modules: all others run in the simulation, on its clock, disk and network. */
const withNode = `^src/(platform/|driver/${engines}[./]|cli/)`

const layerRules = folders.map((folder) => {
  const seen =
    VISIBLE[folder] ??
    layers
      .slice(
        0,
        layers.findIndex((layer) => layer.includes(folder)),
      )
      .flat()
  return forbid(
    `layer-of-${folder}`,
    `src/${folder} may import itself and: ${seen.join(', ') || 'nothing'}.`,
    { path: `^src/${folder}/` },
    { path: '^src/', pathNot: `^src/(${[folder, ...seen].join('|')})[./]` },
  )
})

/** @type {import('dependency-cruiser').IConfiguration} */
export default {
  forbidden: [
    ...layerRules,
    forbid(
      'every-folder-has-a-layer',
      'Add a new folder of src/ to the list of layers in .dependency-cruiser.mjs.',
      { path: '^src/[^/]+/', pathNot: `^src/(${folders.join('|')})/` },
      {},
    ),
    forbid(
      'only-the-native-driver-sees-the-engine',
      'Only driver/native may import wire/, host/ and cluster/. Other drivers implement the contract by themselves.',
      { path: '^src/driver/', pathNot: '^src/native/client[./]' },
      { path: '^src/(wire|host|cluster|driver/native)[./]' },
    ),
    forbid(
      'clients-know-formats-only',
      'The native driver shares formats with the engine, from command/ and wire/, and no code of its tables.',
      { path: '^src/native/client/' },
      { path: '^src/native/engine/machine/' },
    ),
    forbid(
      'node-modules-only-in-platform',
      'Only platform/, drivers of other engines and cli/ may import Node modules, so that the rest runs in the simulation.',
      { path: '^src/', pathNot: withNode },
      { dependencyTypes: ['core'] },
    ),
    forbid(
      'console-knows-the-api-only',
      'The console runs in a browser. From src/ it may import the types of src/tool/server/schema/answer.ts, and nothing else.',
      { path: '^console/' },
      { path: '^src/', pathNot: '^src/server/answer\\.ts$' },
    ),
    forbid(
      'no-cycles',
      'Two files that import each other belong together, or share a third file that both import.',
      {},
      { circular: true },
    ),
    {
      ...forbid(
        'no-folder-cycles',
        'Two folders must not import each other. Move the shared file to the lower one of them.',
        {},
        { circular: true },
      ),
      scope: 'folder',
    },
    forbid(
      'no-unresolvable',
      'This import names a file or a package that does not exist.',
      {},
      { couldNotResolve: true },
    ),
    forbid(
      'only-declared-dependencies',
      'At run time src/ imports only optional peers, and the packages that scripts/bundle.mjs includes.',
      { path: '^src/' },
      {
        dependencyTypes: ['npm-no-pkg', 'npm-unknown', 'npm-dev'],
        dependencyTypesNot: ['type-only', 'npm-peer'],
        pathNot: 'node_modules/(croner|msgpackr)/',
      },
    ),
    {
      name: 'no-index-or-utils',
      comment: 'Name a file after what it contains, not index, utils, helpers, common or misc.',
      severity: 'error',
      module: { path: '^src/.+/(index|utils?|helpers?|common|misc)[./]', numberOfDependentsLessThan: 100 },
      from: {},
    },
  ],
  options: {
    doNotFollow: { path: 'node_modules' },
    tsPreCompilationDeps: true,
    tsConfig: { fileName: 'tsconfig.json' },
    enhancedResolveOptions: {
      extensions: ['.ts', '.js'],
      exportsFields: ['exports'],
      conditionNames: ['import', 'types', 'default'],
    },
  },
}

function forbid(name, comment, from, to) {
  return { name, comment, severity: 'error', from, to }
}
