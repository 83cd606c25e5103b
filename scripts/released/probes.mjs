/**
 * Turns the API report of a release into probes: lines of a program that uses each declaration as the release allowed.
 * The names in a probe mean today's exports, as they do in a user's program. So a probe tests one declaration alone.
 *
 * A loose type fits everywhere, and would hide each break. Probes therefore use its released shape, which is `$Name`.
 */

import ts from 'typescript'

/**
 * @typedef {{ claim: string, code: string }} Probe one line of code, and what holds if it compiles
 * @typedef {{ made: ReadonlySet<string>, unions: ReadonlySet<string> }} Growth what may grow: see allowed.mjs
 * @typedef {{ name: string, type: string, generics: string[], growth: Growth }} Owner the type that a probe uses
 */

/** The declarations that probes use. */
export const HELPERS = `
type $$Keys<T> = T extends unknown ? keyof T : never
type $$Field<T, K> = T extends unknown ? T[K & keyof T] : never
type $$Item<T> = T extends readonly (infer I)[] | PromiseLike<infer I> | AsyncIterable<infer I> ? I : never
type $$Kind<T> = T extends { type: infer K } ? { type: K } : T
declare function $$bind<This, Call>(self: This, call: Call): This & { call: Call }`

const printer = ts.createPrinter({ removeComments: true })

/**
 * @param {string} report the text of a file in `test/golden/api`
 * @param {Growth} growth
 * @param {readonly string[]} loose the names of today's loose types
 * @returns {{ names: string[], imports: string[], probes: Probe[] }}
 */
export function readReport(report, growth, loose) {
  const code = (/```ts\r?\n(.*)```/s.exec(report)?.[1] ?? '')
    // The report calls a name `X_2` if there is also a global `X`.
    .replace(/\b(\w+)_2\b/g, '$1')
    .replace(/\b[A-Z]\w+/g, (name) => (loose.includes(name) ? `$${name}` : name))
  const { statements } = ts.createSourceFile('report.d.ts', code, ts.ScriptTarget.Latest, true)
  const declarations = [
    ...statements.filter((node) => 'name' in node),
    ...statements.filter(ts.isVariableStatement).flatMap((node) => node.declarationList.declarations),
  ]
  const shapes = declarations
    .filter((node) => nameOf(node).startsWith('$'))
    .map((node) => ({ claim: `${plain(nameOf(node))} can be declared`, code: text(node) }))
  return {
    names: [...new Set(declarations.map((node) => plain(nameOf(node))))],
    imports: statements.filter(ts.isImportDeclaration).map(text),
    probes: [...shapes, ...declarations.flatMap((node) => probesOf(node, growth))],
  }
}

/**
 * @param {ts.Node} node
 * @param {Growth} growth
 * @returns {Probe[]}
 */
function probesOf(node, growth) {
  const name = plain(nameOf(node))
  const value = { name, type: `typeof ${name}`, generics: [], growth }
  const isValue = { claim: `${name} is a value`, code: name }
  if (ts.isFunctionDeclaration(node)) return [isValue, ...calls(value, name, 'it', node)]
  if (ts.isVariableDeclaration(node) && node.type !== undefined) return [isValue, ...constant(value, node.type)]
  if (!(ts.isInterfaceDeclaration(node) || ts.isClassDeclaration(node) || ts.isTypeAliasDeclaration(node)))
    throw new Error(`there is no probe for the declaration ${text(node)}`)
  const parameters = node.typeParameters ?? []
  const owner = { name, type: name + angled(parameters.map(nameOf)), generics: parameters.map(text), growth }
  return [
    ...defaults(name, parameters),
    ...yields(owner, node),
    ...(ts.isClassDeclaration(node) ? [] : [accepts(owner, node)]),
    ...(name === nameOf(node) ? [] : [probe(owner, `${name} fits the calls`, `it satisfies Exact${owner.type}`)]),
  ]
}

/**
 * @param {string} name
 * @param {readonly ts.TypeParameterDeclaration[]} parameters
 */
function defaults(name, parameters) {
  const needed = parameters.filter((each) => each.default === undefined)
  if (needed.length === parameters.length) return []
  const [short, long] = [needed, parameters].map((list) => name + angled(list.map(nameOf)))
  const others = parameters.flatMap((each) => (each.default ? `type ${nameOf(each)} = ${text(each.default)};` : []))
  const body = `{ ${others.join(' ')} (it: ${short}): ${long} => it; (it: ${long}): ${short} => it }`
  return [{ claim: `${name} has its default type arguments`, code: `${angled(needed.map(text))}() => ${body}` }]
}

/**
 * @param {Owner} owner
 * @param {ts.TypeNode} type
 */
function constant(owner, type) {
  const { name, growth } = owner
  if (growth.unions.has(name)) {
    const items = (/** @type {string} */ list) => (ts.isTypeLiteralNode(type) ? `keyof ${list}` : `(${list})[number]`)
    return [probe(owner, `${name} has its items`, `(old: ${items(text(type))}) => old satisfies ${items('typeof it')}`)]
  }
  if (ts.isTypeLiteralNode(type)) return type.members.flatMap((each) => member(owner, each))
  return [probe(owner, `${name} yields what it did`, `it satisfies ${text(type)}`)]
}

/**
 * @param {Owner} owner
 * @param {ts.InterfaceDeclaration | ts.ClassDeclaration | ts.TypeAliasDeclaration} node
 */
function yields(owner, node) {
  const { name, growth } = owner
  if (!ts.isTypeAliasDeclaration(node)) {
    const bases = basesOf(node).map((base) => probe(owner, `${name} fits ${plain(base)}`, `it satisfies ${base}`))
    return [...bases, ...node.members.filter(isPublic).flatMap((each) => member(owner, each))]
  }
  const old = text(node.type)
  const known = growth.unions.has(name) ? `(it as Extract<typeof it, $$Kind<${old}>>)` : 'it'
  return [
    probe(owner, `${name} yields what it did`, `{ ${known} satisfies ${old}; ${fields('typeof it', node.type)} }`),
  ]
}

/**
 * Gives a value of the released type to today's. A type that only Troupe makes needs only to keep its members.
 * @param {Owner} owner
 * @param {ts.InterfaceDeclaration | ts.TypeAliasDeclaration} node
 */
function accepts(owner, node) {
  const { name, growth } = owner
  const claim = `${name} accepts what it did`
  const fits = growth.made.has(name) ? '' : '(old: Old): typeof it => old'
  if (ts.isTypeAliasDeclaration(node)) return probe(owner, claim, `{ type Old = ${text(node.type)}; ${fits} }`)
  const bases = basesOf(node).join(', ')
  const old = `interface Old ${bases && `extends ${bases}`} { ${node.members.filter(isPublic).map(text).join(' ')} }`
  return probe(owner, claim, `{ ${old} (key: keyof Old): keyof typeof it => key; ${fits} }`)
}

/**
 * @param {Owner} instance
 * @param {ts.TypeElement | ts.ClassElement} node
 * @returns {Probe[]}
 */
function member(instance, node) {
  const flags = ts.getCombinedModifierFlags(node)
  const isStatic = ts.isConstructorDeclaration(node) || flags & ts.ModifierFlags.Static
  const owner = isStatic ? { ...instance, type: `typeof ${instance.name}` } : instance
  if (ts.isCallSignatureDeclaration(node)) return calls(owner, owner.name, 'it', node)
  if (ts.isConstructorDeclaration(node) || ts.isConstructSignatureDeclaration(node))
    return calls(owner, `new ${owner.name}`, 'new it', node)
  if (ts.isIndexSignatureDeclaration(node))
    return [probe(owner, `${owner.name} has its index`, `it satisfies { ${text(node)} }`)]
  const place = `${owner.name}.${nameOf(node)}`
  const key = keyOf(node)
  const access = `it[${key}]`
  const isOptional = 'questionToken' in node && node.questionToken !== undefined
  if (ts.isMethodSignature(node) || ts.isMethodDeclaration(node))
    return calls(owner, place, isOptional ? `${access}!` : access, node)
  if (ts.isSetAccessor(node)) {
    return node.parameters.map((value) =>
      probe(owner, `${place} can be set`, `(${text(value)}) => ${access} = ${nameOf(value)}`),
    )
  }
  const { type, initializer } = /** @type {ts.PropertyDeclaration} */ (node)
  const old = `(${text(type ?? /** @type {ts.Node} */ (initializer))})${isOptional ? ' | undefined' : ''}`
  const read = owner.growth.unions.has(place) ? `(old: ${old}): typeof value => old` : `value satisfies ${old}`
  const isWritable = !ts.isGetAccessor(node) && !(flags & ts.ModifierFlags.Readonly)
  return [
    probe(
      owner,
      `${place} yields what it did`,
      `{ const value = ${access}; ${read}; ${fields('typeof value', type)} }`,
    ),
    ...(isWritable ? [probe(owner, `${place} can be set`, `${access} = ${access}!`)] : []),
  ]
}

/**
 * Makes real calls, because the compiler compares the parameters of methods and overloads only loosely: with and
 * without the optional arguments, and with and without type arguments.
 * @param {Owner} owner
 * @param {string} place
 * @param {string} callee
 * @param {ts.SignatureDeclaration} node
 */
function calls(owner, place, callee, node) {
  const self = node.parameters.find((each) => nameOf(each) === 'this')
  const all = node.parameters.filter((each) => each !== self)
  const needed = all.filter((each) => each.questionToken === undefined)
  const generics = node.typeParameters ?? []
  const bound = self?.type && text(self.type) !== 'void' ? `$$bind({} as ${text(self.type)}, ${callee}).call` : callee
  return (needed.length < all.length ? [needed, all] : [all]).flatMap((given) => {
    const list = given.map((each) => text(each).replace(/^(\w+)\?/, '$1')).join(', ')
    const call = (/** @type {string} */ types, /** @type {string} */ parameters) => {
      const made = `${bound}${types}(${given.map(argument).join(', ')})`
      const claim = `${place}${types}(${given.map(nameOf).join(', ')}) takes and returns what it did`
      return probe(owner, claim, `${angled(generics.map(text))}(${parameters}) => ${returning(made, node.type)}`)
    }
    const isInferred = generics.every((each) => new RegExp(`(?<!NoInfer<)\\b${nameOf(each)}\\b`).test(list))
    return [
      call(angled(generics.map(nameOf)), list),
      ...(generics.length > 0 && isInferred ? [call('', plain(list))] : []),
    ]
  })
}

/**
 * @param {string} call
 * @param {ts.TypeNode | undefined} type of the result
 */
function returning(call, type) {
  if (type === undefined) return call
  if (ts.isTypePredicateNode(type)) return `${call} && ${text(type.parameterName)} satisfies ${text(type.type ?? type)}`
  return `{ const $$result = ${call} satisfies ${text(type)}; ${fields('typeof $$result', type)} }`
}

/**
 * Writes out the fields of an unnamed type, because only then does the compiler report one that is gone.
 * @param {ts.ParameterDeclaration} parameter
 */
function argument(parameter) {
  const { type, dotDotDotToken } = parameter
  const name = nameOf(parameter)
  if (dotDotDotToken) return `...${name}`
  const parts = type === undefined ? [] : ts.isIntersectionTypeNode(type) ? type.types : [type]
  const keys = parts.flatMap((part) => (ts.isTypeLiteralNode(part) ? part.members.filter(ts.isPropertySignature) : []))
  const written = keys.map((key) => `${nameOf(key)}: ${name}[${keyOf(key)}]${key.questionToken ? '!' : ''}`)
  return written.length === 0 ? name : `{ ...${name}, ${written.join(', ')} }`
}

/**
 * Asks for each optional field of the unnamed types within a type. Without such a field, the type would still fit.
 * @param {string} today
 * @param {ts.Node | undefined} old
 * @returns {string}
 */
function fields(today, old) {
  if (old === undefined) return ''
  if (ts.isUnionTypeNode(old) || ts.isIntersectionTypeNode(old))
    return old.types.map((each) => fields(today, each)).join('')
  if (ts.isTypeLiteralNode(old)) return old.members.map((each) => fields(today, each)).join('')
  if (ts.isParenthesizedTypeNode(old) || ts.isTypeOperatorNode(old)) return fields(today, old.type)
  if (ts.isArrayTypeNode(old)) return fields(`$$Item<${today}>`, old.elementType)
  if (ts.isTypeReferenceNode(old) && /^(Promise|AsyncIterable)$/.test(text(old.typeName)))
    return fields(`$$Item<${today}>`, old.typeArguments?.[0])
  if (!ts.isPropertySignature(old)) return ''
  const has = old.questionToken ? `${keyOf(old)} satisfies keyof ${today} | $$Keys<${today}>;` : ''
  return has + fields(`$$Field<${today}, ${keyOf(old)}>`, old.type)
}

/**
 * @param {Owner} owner
 * @param {string} claim
 * @param {string} body of a function whose parameter `it` has today's type
 * @returns {Probe}
 */
function probe({ generics, type }, claim, body) {
  return { claim, code: `${angled(generics)}(it: ${type}) => ${body}` }
}

/**
 * No program can name a member whose key is a symbol of Troupe's own.
 * @param {ts.TypeElement | ts.ClassElement} node
 */
function isPublic(node) {
  return node.name === undefined || !/^\[(?!Symbol\.)/.test(nameOf(node))
}

/**
 * The name of a member, as an expression.
 * @param {ts.Node} node
 */
function keyOf(node) {
  return nameOf(node)
    .replace(/^[\w$]+$/, "'$&'")
    .replace(/^\[(.*)\]$/, '$1')
}

/** @param {ts.InterfaceDeclaration | ts.ClassDeclaration} node */
function basesOf(node) {
  return (node.heritageClauses ?? []).flatMap(({ types }) => types.map(text))
}

/**
 * Replaces the released shapes of loose types by today's types.
 * @param {string} code
 */
function plain(code) {
  return code.replace(/\$(?=[A-Z])/g, '')
}

/** @param {readonly string[]} items */
function angled(items) {
  return items.length === 0 ? '' : `<${items.join(', ')}>`
}

/** @param {ts.Node} node */
function nameOf(node) {
  return text(/** @type {ts.Node & { name: ts.Node }} */ (node).name)
}

/** @param {ts.Node} node */
function text(node) {
  return printer.printNode(ts.EmitHint.Unspecified, node, node.getSourceFile()).replace(/\s+/g, ' ')
}
