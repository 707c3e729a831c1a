// @ts-check
// The adapter for node:test. A reporter would replace the default one, and its events arrive too
// late to attribute a write, so this wraps four methods of the runner's internal class `Test`.
"use strict";

const { createHook } = require("node:async_hooks");
const { onHandledRejection, reportCrash, reportIfProcessFails } = require("./crashes.cjs");
const { before, safely } = require("./events.cjs");
const { failuresOf } = require("./failures.cjs");
const { relativePath } = require("./frames.cjs");
const { Attempt, context, createNamer, hasSelectedSubtest, isSelected, reportRunner } = require("./tests.cjs");

/**
 * A test, a suite, a hook, a file or the root.
 * @typedef {object} Test
 * @property {string} name
 * @property {Test | null} parent
 * @property {Function} fn
 * @property {(Error & { failureType?: string }) | null} error
 * @property {boolean} passed
 * @property {boolean} skipped
 * @property {boolean} [isTodo]
 * @property {boolean} [filtered]
 * @property {string} [entryFile]
 */

const nameOf = createNamer();
/** @type {WeakMap<Test, string>} */
const names = new WeakMap();
/** @type {WeakMap<Test, InstanceType<typeof Attempt>>} */
const attempts = new WeakMap();
/** @type {WeakMap<Test, import("./failures.cjs").Phase | undefined>} */
const failedPhases = new WeakMap();
/** @type {WeakSet<Test>} */
const ended = new WeakSet();
/**
 * The causes of the timeouts so far. Of a hook's error, the runner passes on only the cause.
 * @type {Set<unknown>}
 */
const timeouts = new Set();

/** @param {Test} test */
function kindOf(test) {
  return test.constructor.name === "Test" && !test.parent ? "Root" : test.constructor.name;
}

/**
 * @param {Test} test
 * @returns {string}
 */
function fullName(test) {
  let name = names.get(test);
  if (name === undefined) {
    const prefix = test.parent?.parent ? fullName(test.parent) : relativePath(test.entryFile ?? process.argv[1] ?? "");
    name = nameOf([prefix, test.name]);
    names.set(test, name);
  }
  return name;
}

/** @param {Test} test */
function isWanted(test) {
  return !test.filtered && (isSelected(fullName(test)) || hasSelectedSubtest(fullName(test)));
}

/**
 * @param {Test | null} test
 * @returns {InstanceType<typeof Attempt> | undefined}
 */
function enclosingAttempt(test) {
  return test ? (attempts.get(test) ?? enclosingAttempt(test.parent)) : undefined;
}

/**
 * Returns what the user's code threw, which the runner wraps, and the type that the wrapper implies.
 * @param {NonNullable<Test["error"]>} error
 * @returns {[unknown, string | undefined]}
 */
function unwrap(error) {
  if (timeouts.has(error.cause)) return [error, "TimeoutError"];
  // The runner's own failures have their message as their cause.
  const isOwn = typeof error.cause === "string" && error.failureType !== "testCodeFailure";
  return [isOwn || error.cause === undefined ? error : error.cause, undefined];
}

/**
 * Prepares a test that is about to run.
 * @param {Test} test
 */
function begin(test) {
  if (kindOf(test) !== "Test") return undefined;
  reportRunner("node:test");
  if (!isWanted(test)) {
    test.skipped = true;
    test.fn = () => {};
  }
  if (test.skipped) return undefined;
  const attempt = new Attempt(fullName(test), enclosingAttempt(test.parent));
  attempts.set(test, attempt);
  attempt.enter("setup");
  test.fn = attempt.bind(test.fn, "call");
  return attempt;
}

/** @param {Test} test */
function endTest(test) {
  if (!isWanted(test)) return;
  const attempt = attempts.get(test);
  if (!attempt) return new Attempt(fullName(test)).end("skipped");
  if (test.isTodo || (test.skipped && test.passed)) return attempt.end("skipped");
  // The runner has not yet added the failures of subtests, which have their own events.
  if (test.passed || !test.error) return attempt.end("passed");
  const [error, type] = unwrap(test.error);
  attempt.failures = failuresOf(error, failedPhases.get(test), type);
  attempt.end("failed");
}

/** @param {Test} test */
function end(test) {
  if (ended.has(test)) return;
  ended.add(test);
  const kind = kindOf(test);
  if (kind === "Test") return endTest(test);
  if (kind !== "Suite" && kind !== "Root") return;
  if (!test.error || test.error.failureType === "cancelledByParent") return;
  const [error, type] = unwrap(test.error);
  reportCrash(error, "setup", type);
}

/** @param {any} prototype The prototype of `Test`. */
function adapt(prototype) {
  if (!["fail", "postRun", "run", "runHook"].every((method) => typeof prototype[method] === "function")) return;
  const { run } = prototype;
  prototype.run = function (/** @type {unknown[]} */ ...args) {
    const attempt = safely(() => begin(this));
    return attempt ? context.run(attempt, () => run.apply(this, args)) : run.apply(this, args);
  };
  before(prototype, "runHook", (owner, hook) => {
    const attempt = hook === "afterEach" ? context.getStore() : hook === "after" ? attempts.get(owner) : undefined;
    attempt?.enter("teardown");
  });
  before(prototype, "fail", (test, error) => {
    if (error?.failureType === "testTimeoutFailure" && error.cause) timeouts.add(error.cause);
    if (!test.error) failedPhases.set(test, attempts.get(test)?.phase);
  });
  before(prototype, "postRun", end);
  onHandledRejection(reportIfProcessFails);
}

function install() {
  // The class is not exported, but its instances are async resources. The first one is the root.
  const hook = createHook({
    init(_id, type, _trigger, resource) {
      if (type !== "Test" || resource.constructor.name !== "Test") return;
      hook.disable();
      safely(() => adapt(Object.getPrototypeOf(resource)));
    },
    trackPromises: false,
  });
  hook.enable();
}

module.exports = { install };
