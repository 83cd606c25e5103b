/** Turns the names of handlers into methods: `actor.call.add(2)`. */

export interface Sender {
  ask(name: string, given: readonly unknown[]): Promise<unknown>
  tell(name: string, given: readonly unknown[]): void
}

const SENDER = Symbol('sender')

interface Methods {
  readonly [SENDER]: Sender
}

/**
 * The methods for the handlers of one definition. These methods are made once, and all references to its actors share
 * them.
 */
export interface Protocol {
  /** An object with a method for each handler. The method returns a promise of the handler's reply. */
  calls(sender: Sender): object
  /** An object with a method for each handler. The method returns nothing. */
  casts(sender: Sender): object
}

export function protocolOf(names: Iterable<string>): Protocol {
  const [calls, casts] = [Object.create(null), Object.create(null)]
  for (const name of names) {
    calls[name] = function call(this: Methods, ...given: unknown[]) {
      return this[SENDER].ask(name, given)
    }
    casts[name] = function cast(this: Methods, ...given: unknown[]) {
      this[SENDER].tell(name, given)
    }
  }
  return { calls: (sender) => withSender(calls, sender), casts: (sender) => withSender(casts, sender) }
}

function withSender(methods: object, sender: Sender): object {
  const bound = Object.create(methods)
  bound[SENDER] = sender
  return bound
}

/** The protocol of actors whose handlers only their own program knows. It has a method for every name. */
export const ANY_PROTOCOL: Protocol = {
  calls: (sender) => everyMethod((name, given) => sender.ask(name, given)),
  casts: (sender) => everyMethod((name, given) => sender.tell(name, given)),
}

function everyMethod(send: (name: string, given: readonly unknown[]) => unknown): object {
  return new Proxy(Object.create(null), {
    // Leaves out the method `then`, because an object that has it would count as a promise.
    get: (_, name) =>
      typeof name === 'string' && name !== 'then' ? (...given: unknown[]) => send(name, given) : undefined,
  })
}
