/** A value that fits every type, and that every value fits. */
export type Unchecked = ReturnType<JSON['parse']>
