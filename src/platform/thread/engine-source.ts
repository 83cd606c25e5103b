/**
 * The code of the engine's thread as text, for an application that is bundled without the thread's file. The build of
 * the package replaces this module by one that has the text.
 */
export const ENGINE_SOURCE: string | undefined = undefined
