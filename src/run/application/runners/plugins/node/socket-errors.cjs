// @ts-check
// Records the errors that arise while a socket tells its listeners that it is broken. Many drivers
// report a lost connection as a plain `Error`, so only this origin distinguishes it from a bug.
"use strict";

const { inspect, types } = require("node:util");
const { safely } = require("./events.cjs");

const MAX_RECENT = 32;

/**
 * The global objects in which drivers run. Jest adds one for each test file.
 * @type {Set<{ Error: ErrorConstructor }>}
 */
const realms = new Set([globalThis]);
/** @type {WeakSet<object>} */
const socketErrors = new WeakSet();
/**
 * The socket errors since the last test ended, latest first.
 * @type {Error[]}
 */
const recent = [];

/** @param {unknown} error */
function record(error) {
  if (!types.isNativeError(error) || socketErrors.has(error)) return;
  socketErrors.add(error);
  recent.unshift(error);
  recent.splice(MAX_RECENT);
}

/**
 * Records each `new Error` in a realm until the returned function is called.
 * @param {{ Error: ErrorConstructor }} realm
 */
function watchConstruction(realm) {
  const original = realm.Error;
  realm.Error = new Proxy(original, {
    construct: function construct(target, args, newTarget) {
      const error = Reflect.construct(target, args, newTarget);
      original.captureStackTrace(error, construct);
      record(error);
      return error;
    },
  });
  return () => void (realm.Error = original);
}

/**
 * Records the reasons of rejected promises. A `catch` would mark a rejection as handled, whereas
 * `inspect` reads it without any effect.
 * @param {Promise<unknown>[]} promises
 */
function recordRejections(promises) {
  const prototypes = [...realms].map((realm) => realm.Error.prototype).filter((it) => !(inspect.custom in it));
  const spy = {
    configurable: true,
    value() {
      record(this);
      return "";
    },
  };
  try {
    for (const prototype of prototypes) Object.defineProperty(prototype, inspect.custom, spy);
    for (const promise of promises) inspect(promise, { depth: 0 });
  } finally {
    for (const prototype of prototypes) Reflect.deleteProperty(prototype, inspect.custom);
  }
}

/**
 * Calls the listeners of a broken socket. `isFromSocket` looks for this name in stack traces.
 * @param {() => boolean} dispatch
 * @param {unknown} error The socket's own error, if it has one.
 */
function dispatchSocketFailure(dispatch, error) {
  record(error);
  /** @type {Promise<unknown>[]} */
  const settled = [];
  const stopHook = safely(() => require("node:v8").promiseHooks.onSettled((promise) => settled.push(promise)));
  const restores = [...realms].map((realm) => safely(() => watchConstruction(realm)));
  try {
    return dispatch();
  } finally {
    stopHook?.();
    for (const restore of restores) restore?.();
    safely(() => recordRejections(settled));
  }
}

/** @param {{ stack?: unknown }} error */
function isFromSocket(error) {
  // The trace reveals a subclass of `Error` that was thrown, emitted or passed to a callback.
  return socketErrors.has(error) || /^\s+at dispatchSocketFailure /m.test(String(error.stack));
}

/**
 * Returns the latest socket error whose text `message` contains.
 * @param {string} message
 */
function quotedIn(message) {
  return recent.find((error) => error.message && message.includes(error.message));
}

/**
 * Returns the installed package in which an error's stack trace begins.
 * @param {{ stack?: unknown }} error
 */
function packageOf(error) {
  const innermost = /^\s+at .*/m.exec(String(error.stack))?.[0];
  return innermost?.match(/.*\/node_modules\/((?:@[^/]+\/)?[^/]+)/)?.[1];
}

/**
 * Returns a socket error of the current test from the driver that raised `error`. JavaScript does
 * not record which error was being handled, so this stands in for it: a `ROLLBACK` in a `catch`
 * replaces the lost connection with the driver's refusal to use that connection.
 * @param {{ stack?: unknown }} error
 */
function earlierOfSameDriver(error) {
  const driver = packageOf(error);
  if (!driver) return undefined;
  return recent.find((earlier) => packageOf(earlier) === driver);
}

/** @returns {Error | undefined} */
function latestSocketError() {
  return recent[0];
}

function forgetCurrentTest() {
  recent.length = 0;
}

module.exports = {
  dispatchSocketFailure,
  earlierOfSameDriver,
  forgetCurrentTest,
  isFromSocket,
  latestSocketError,
  quotedIn,
  realms,
};
