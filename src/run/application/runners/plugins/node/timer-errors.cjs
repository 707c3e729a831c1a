// @ts-check
// Recognises the errors that a library creates in a timer's callback. Drivers such as ioredis and
// node-postgres report a timeout as a plain `Error`, so only this origin distinguishes it.
"use strict";

const { types } = require("node:util");
const { safely } = require("./events.cjs");
const { framesInTrace } = require("./frames.cjs");

/**
 * The errors from a timer whose stack traces were replaced.
 * @type {WeakSet<object>}
 */
const retraced = new WeakSet();

/** @param {{ stack?: unknown }} error */
function isFromTimer(error) {
  if (retraced.has(error)) return true;
  const trace = String(error.stack);
  // Between two timers, Node.js runs the code that has awaited the first one.
  const isInCallback = /^\s+at listOnTimeout /m.test(trace) && !/^\s+at (process\.)?runNextTicks /m.test(trace);
  // A timer of the project may just as well check a result, and find it wrong.
  return isInCallback && framesInTrace(trace).length === 0;
}

/**
 * Looks at a trace before it is replaced. node-postgres replaces that of each error that it passes on.
 * @param {{ Error: ErrorConstructor }} realm
 */
function watchTraces(realm) {
  const capture = realm.Error.captureStackTrace;
  const plainPrototype = realm.Error.prototype;
  realm.Error.captureStackTrace = function captureStackTrace(target, boundary) {
    safely(() => {
      // The constructor of a subclass calls this too, and formatting each such trace would be slow.
      const isPlain = types.isNativeError(target) && Object.getPrototypeOf(target) === plainPrototype;
      if (isPlain && isFromTimer(target)) retraced.add(target);
    });
    capture(target, boundary ?? captureStackTrace);
  };
}

module.exports = { isFromTimer, watchTraces };
