// @ts-check
// Describes a thrown value as the `failures` of an event.
"use strict";

const { stripVTControlCharacters } = require("node:util");
const { safely } = require("./events.cjs");
const { framesInTrace } = require("./frames.cjs");
const { httpStatusOf } = require("./http-statuses.cjs");
const { earlierOfSameDriver, isFromSocket, latestSocketError, quotedIn } = require("./socket-errors.cjs");
const { isFromTimer } = require("./timer-errors.cjs");

const MAX_CHAIN = 8;
const MAX_MEMBERS = 16;
const MAX_MESSAGE = 1000;
const MAX_TRACE_LINES = 40;
// A listener that throws one of these has a bug, even if a broken socket called it.
const BUGS = ["AssertionError", "RangeError", "ReferenceError", "SyntaxError", "TypeError"];

/**
 * @typedef {"setup" | "call" | "teardown"} Phase
 * @typedef {{ phase?: Phase, frames: string[], trace?: string, chain: Link[] }} Failure
 *
 * @typedef {object} Link
 * @property {string[]} types
 * @property {string} message
 * @property {string} [code]
 * @property {true} [is_from_socket]
 * @property {true} [is_from_timer]
 * @property {number} [http_status]
 */

/**
 * The errors that some event describes already.
 * @type {WeakSet<object>}
 */
const described = new WeakSet();

/**
 * `instanceof Error` is false for the errors of another realm, such as a test file under Jest.
 * @param {unknown} value
 * @returns {value is Record<string, any>}
 */
function isObject(value) {
  return typeof value === "object" && value !== null;
}

/** @param {Record<string, any>} error */
function typesOf(error) {
  const types = [];
  for (let level = Object.getPrototypeOf(error); level; level = Object.getPrototypeOf(level)) {
    types.push(level.constructor?.name);
  }
  // Some libraries only set `name`, and a serialized error has nothing else.
  if (!types.includes(error.name)) types.unshift(error.name);
  const jest = types.indexOf("JestAssertionError");
  if (jest >= 0) types.splice(jest + 1, 0, "AssertionError");
  return [...new Set(types)].filter((type) => typeof type === "string" && type && type !== "Object");
}

/** @param {unknown} error */
function messageOf(error) {
  return stripVTControlCharacters(String(isObject(error) ? (error.message ?? "") : error));
}

/**
 * @param {unknown} error
 * @returns {Link}
 */
function linkOf(error) {
  const message = messageOf(error).slice(0, MAX_MESSAGE);
  // An error without a type would pass for a failed assertion, but any code can throw a mere value.
  if (!isObject(error)) return { types: [typeof error], message };
  described.add(error);
  const types = typesOf(error);
  const hasCode = typeof error.code === "string" || typeof error.code === "number";
  const isBug = types.some((type) => BUGS.includes(type));
  return {
    types: types.length > 0 ? types : [typeof error],
    message,
    code: hasCode ? String(error.code) : undefined,
    is_from_socket: !isBug && isFromSocket(error) ? true : undefined,
    is_from_timer: !isBug && isFromTimer(error) ? true : undefined,
    http_status: types.includes("AssertionError") ? safely(() => httpStatusOf(error, messageOf(error))) : undefined,
  };
}

/**
 * Tells whether an assertion failed because it received another error than the one it expected.
 * @param {Record<string, any>} error
 */
function isAboutWrongError(error) {
  if (error.operator === "rejects" || error.operator === "throws") return error.actual !== undefined;
  const message = messageOf(error);
  if (/^(promise resolved "|Received (promise resolved|function did not throw))/m.test(message)) return false;
  // Jest names the matcher in the message, and Vitest in the trace.
  return /^expect\(\w*\)\.(rejects\.|toThrow)/.test(message) || String(error.stack).includes("__VITEST_REJECTS__");
}

/**
 * Returns the error that an assertion merely passed on, because it expected no error at all.
 * @param {unknown} error
 * @returns {unknown}
 */
function passedOnBy(error) {
  if (!isObject(error) || !typesOf(error).includes("AssertionError")) return undefined;
  const message = messageOf(error);
  let received;
  if (["doesNotReject", "doesNotThrow", "ifError"].includes(error.operator)) received = error.actual;
  else if (message.startsWith('promise rejected "')) received = error.cause;
  // Jest keeps only the text.
  else received = quotedIn(/^Received promise rejected instead of resolved\n(.*)/ms.exec(message)?.[1] ?? "");
  return typeof received?.stack === "string" ? received : undefined;
}

/** @param {unknown} error */
function causeOf(error) {
  if (!isObject(error)) return quotedIn(messageOf(error));
  if (error.cause && error.cause !== error.message) return error.cause;
  // `assert.ifError`, `assert.doesNotReject` and `assert.rejects` keep the unwanted error here.
  if (typeof error.actual?.stack === "string") return error.actual;
  if (typeof error.errors?.[0]?.stack === "string") return error.errors[0];
  if (isAboutWrongError(error)) return quotedIn(messageOf(error)) ?? latestSocketError();
  if (isFromSocket(error)) return undefined;
  // An error with a type or a code of its own, such as a duplicate key, needs no explanation.
  const isPlain = error.code === undefined && typesOf(error).join() === "Error";
  return quotedIn(messageOf(error)) ?? (isPlain ? earlierOfSameDriver(error) : undefined);
}

/** @param {unknown} error */
function chainOf(error) {
  const chain = [error];
  while (chain.length < MAX_CHAIN) {
    const cause = causeOf(chain.at(-1));
    if (cause === undefined || chain.includes(cause)) break;
    chain.push(cause);
  }
  return chain.map(linkOf);
}

/**
 * Returns the members of an `AggregateError`, or else the value itself.
 * @param {unknown} error
 * @returns {unknown[]}
 */
function membersOf(error) {
  if (!isObject(error) || !typesOf(error).includes("AggregateError") || !(error.errors?.length > 0)) return [error];
  described.add(error);
  return error.errors.slice(0, MAX_MEMBERS);
}

/** @param {unknown} error */
function stackOf(error) {
  return isObject(error) && typeof error.stack === "string" ? stripVTControlCharacters(error.stack) : "";
}

/**
 * @param {unknown} thrown
 * @param {Phase} [phase]
 * @param {string} [type] A type that the runner's state implies, but that the error lacks.
 * @returns {Failure[]}
 */
function failuresOf(thrown, phase, type) {
  return membersOf(thrown).map((member) => {
    if (isObject(member)) described.add(member);
    const error = passedOnBy(member) ?? member;
    // An error from a socket has no place in the project, but the assertion that passed it on has one.
    const stack = stackOf(framesInTrace(stackOf(error)).length > 0 ? error : member);
    const lines = stack.split("\n").filter((line) => !line.includes(__dirname));
    const chain = chainOf(error);
    const { types } = chain[0];
    if (type && error === member && !types.includes(type)) types.unshift(type);
    const trace = lines.slice(0, MAX_TRACE_LINES).map((line) => line.slice(0, MAX_MESSAGE));
    return { phase, frames: framesInTrace(stack), trace: trace.join("\n") || undefined, chain };
  });
}

/** @param {unknown} error */
function isDescribed(error) {
  return isObject(error) && described.has(error);
}

module.exports = { failuresOf, isDescribed, membersOf };
