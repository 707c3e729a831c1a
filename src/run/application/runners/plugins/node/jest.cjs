// @ts-check
// The adapter for Jest. It wraps jest-circus through the interface of the `testRunner` option, and
// receives the documented events of `handleTestEvent`.
"use strict";

const Module = require("node:module");
const { reportCrash } = require("./crashes.cjs");
const { before, safely } = require("./events.cjs");
const { failuresOf } = require("./failures.cjs");
const { relativePath } = require("./frames.cjs");
const { realms } = require("./socket-errors.cjs");
const { Attempt, createNamer, isSelected, markRunnerProcess, reportRunner } = require("./tests.cjs");
const { watchTraces } = require("./timer-errors.cjs");

/**
 * @typedef {{ name: string, children: (Block | Test)[] }} Block
 * @typedef {{ name: string, fn: Function, errors: unknown[], mode?: string, concurrent?: boolean, timeout?: number }} Test
 * @typedef {{ name: string, test?: Test, hook?: { type: string, timeout?: number }, error?: unknown }} Event
 * @typedef {{ rootDescribeBlock: Block, currentlyRunningTest?: Test, unhandledErrors: unknown[], testTimeout: number }} State
 * @typedef {{ attempt: InstanceType<typeof Attempt>, errorCount: number }} Progress
 */

// Timers count whole milliseconds, so they can fire that much early.
const TIMER_TOLERANCE_MS = 2;

/**
 * When each running test or hook times out.
 * @type {WeakMap<object, number>}
 */
const deadlines = new WeakMap();
/**
 * What Jest's timers have rejected with.
 * @type {Set<unknown>}
 */
const timeouts = new Set();

/**
 * Jest's timer rejects with a mere text, so only the time tells it from one that a test has thrown.
 * @param {Event} event
 * @param {State} state
 */
function watchDeadlines(event, state) {
  const step = event.hook ?? event.test;
  if (!step) return;
  if (event.name === "hook_start" || event.name === "test_fn_start") {
    deadlines.set(step, performance.now() + (step.timeout || state.testTimeout) - TIMER_TOLERANCE_MS);
  }
  if (typeof event.error === "string" && performance.now() >= (deadlines.get(step) ?? Infinity)) {
    timeouts.add(event.error);
  }
}

/**
 * Returns the error of an entry in a list of errors, and the type that it implies.
 * @param {unknown} entry An error, or a pair of an error and the place that defined the test.
 * @returns {[unknown, string | undefined]}
 */
function unwrap(entry) {
  const error = Array.isArray(entry) ? entry[0] : entry;
  return [error, timeouts.has(error) ? "TimeoutError" : undefined];
}

/** Follows the tests of one file. */
class FileObserver {
  /** @type {Map<Test, string>} */
  names = new Map();
  /** @type {Map<Test, Progress>} */
  progress = new Map();
  /** @type {Set<unknown>} */
  uncaught = new Set();
  nameOf = createNamer();

  /** @param {string[]} titles The titles that precede those of the file's blocks. */
  constructor(titles) {
    this.titles = titles;
  }

  /**
   * Names the selected tests, and skips the others.
   * @param {Block} block
   * @param {string[]} titles
   */
  select(block, titles) {
    for (const child of block.children) {
      if ("children" in child) {
        this.select(child, [...titles, child.name]);
        continue;
      }
      const name = this.nameOf([...titles, child.name]);
      if (isSelected(name)) this.names.set(child, name);
      else child.mode = "skip";
    }
  }

  /**
   * Describes the errors that Jest has added to a test since the last event.
   * @param {Test} test
   * @param {Progress} progress
   * @param {boolean} isDone
   */
  collectErrors(test, progress, isDone) {
    for (const entry of test.errors.slice(progress.errorCount)) {
      const [error, type] = unwrap(entry);
      // At the end, Jest adds the failures of snapshots and of `expect.assertions`.
      const isAssertion = isDone && !this.uncaught.has(error);
      const phase = isAssertion ? "call" : (progress.attempt.phase ?? "setup");
      progress.attempt.failures.push(...failuresOf(error, phase, isAssertion ? "AssertionError" : type));
    }
    progress.errorCount = test.errors.length;
  }

  /**
   * @param {Event} event
   * @param {Test} test
   */
  handleTestEvent(event, test) {
    const name = this.names.get(test);
    if (name === undefined) return;
    if (event.name === "test_start") this.progress.set(test, { attempt: new Attempt(name), errorCount: 0 });
    const progress = this.progress.get(test);
    if (!progress) return;
    const { attempt } = progress;
    this.collectErrors(test, progress, event.name === "test_done");
    switch (event.name) {
      case "hook_start":
        return attempt.enter(event.hook?.type === "afterEach" ? "teardown" : "setup");
      case "test_fn_start":
        if (test.concurrent) test.fn = attempt.bind(test.fn);
        // Jest announces the function even if it will not call it because the set-up failed.
        return test.errors.length === 0 ? attempt.enter("call") : undefined;
      case "test_skip":
      case "test_todo":
        this.progress.delete(test);
        return attempt.end("skipped");
      case "test_done":
        this.progress.delete(test);
        return attempt.end(test.errors.length > 0 ? "failed" : "passed");
    }
  }

  /**
   * @param {Event} event
   * @param {State} state
   */
  handle(event, state) {
    watchDeadlines(event, state);
    if (event.name === "run_start") this.select(state.rootDescribeBlock, this.titles);
    if (event.name === "error") this.uncaught.add(event.error);
    if (event.name === "teardown") {
      for (const [error, type] of state.unhandledErrors.map(unwrap)) reportCrash(error, undefined, type);
    }
    // The start of a hook and an uncaught error do not name their test.
    const test = event.test ?? state.currentlyRunningTest;
    if (test) this.handleTestEvent(event, test);
  }
}

/** @param {Function} runFile The function that jest-circus exports. */
function adapt(runFile) {
  return async (/** @type {any[]} */ ...args) => {
    const [, config, environment, , path] = args;
    const realm = environment?.global;
    safely(() => {
      // Several projects may run the same file.
      const project = config.displayName?.name;
      const observer = new FileObserver([...(project ? [project] : []), relativePath(path)]);
      before(environment, "handleTestEvent", (_, event, state) => observer.handle(event, state));
      realms.add(realm);
      reportRunner("jest");
      watchTraces(realm);
    });
    try {
      return await runFile(...args);
    } catch (error) {
      reportCrash(error, "setup");
      throw error;
    } finally {
      realms.delete(realm);
    }
  };
}

/**
 * @param {{ exports: any }} loaded
 * @param {string} path
 */
function onLoad(loaded, path) {
  if (path.endsWith("/@jest/core/build/index.js")) markRunnerProcess();
  if (!/\/jest-circus\/(build\/)?runner\.js$/.test(path)) return;
  if (typeof loaded.exports === "function") loaded.exports = adapt(loaded.exports);
  else if (typeof loaded.exports.default === "function") loaded.exports.default = adapt(loaded.exports.default);
}

function install() {
  const prototype = /** @type {any} */ (Module.prototype);
  const { load } = prototype;
  prototype.load = function (/** @type {string} */ path, /** @type {unknown[]} */ ...rest) {
    const result = load.call(this, path, ...rest);
    safely(() => onLoad(this, path));
    return result;
  };
}

module.exports = { install };
