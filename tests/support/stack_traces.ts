/** Turns stack traces off, for `using`. Capturing them is costly in a test that provokes thousands of errors. */
export function withoutStackTraces(): Disposable {
  const limit = Error.stackTraceLimit;
  Error.stackTraceLimit = 0;
  return { [Symbol.dispose]: () => Error.stackTraceLimit = limit };
}
