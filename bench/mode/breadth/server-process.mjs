/** Runs a function of a row as an HTTP server in a process of its own, and tells its port. See `Stage.serve`. */

const [module = '', name = '', argument = ''] = process.argv.slice(2)
// Node writes a CPU profile only if the process exits by itself.
for (const event of ['SIGTERM', 'disconnect']) process.on(event, () => process.exit(0))
process.send?.({ port: await (await import(module))[name](JSON.parse(argument)) })
