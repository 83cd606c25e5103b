/**
 * The code of the engine's thread, compressed with Brotli and in Base64, for an application that is bundled without the
 * thread's file. The build of the package replaces this module by one that has the text.
 */
export const ENGINE_SOURCE: string | undefined = undefined
