// @ts-check
// Appends events to the file, and keeps the plugin's own errors away from the user's program.
"use strict";

// These are read before any test can mock them.
const { openSync, writeSync } = require("node:fs");
const path = process.env.ELENCHUS_TEST_EVENTS ?? "";
const { pid } = process;

/** @type {number | undefined} */
let descriptor;

/**
 * Runs `action` and ignores its failure, since a plugin must never change the result of a test.
 * @template T
 * @param {() => T} action
 * @returns {T | undefined}
 */
function safely(action) {
  try {
    return action();
  } catch {
    return undefined;
  }
}

/**
 * @param {string} event
 * @param {object} fields
 */
function report(event, fields) {
  safely(() => {
    descriptor ??= openSync(path, "a");
    // Node.js would escape half of a surrogate pair, which strict JSON parsers reject.
    const line = JSON.stringify({ event, pid, ...fields }, (_, value) =>
      typeof value === "string" ? value.replace(/\p{Surrogate}/gu, "\uFFFD") : value,
    );
    writeSync(descriptor, `${line}\n`);
  });
}

/**
 * Calls `observer` with the receiver and the arguments before each call of a method.
 * @param {any} owner
 * @param {string} method
 * @param {(receiver: any, ...args: any[]) => void} observer
 */
function before(owner, method, observer) {
  const original = owner[method];
  owner[method] = function (/** @type {unknown[]} */ ...args) {
    safely(() => observer(this, ...args));
    return original?.apply(this, args);
  };
}

module.exports = { before, report, safely };
