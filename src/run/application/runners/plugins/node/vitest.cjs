// @ts-check
// The adapter for Vitest 4 and later. It extends the runner object of each worker: the documented
// callbacks give the tests, and `trace` encloses each phase and sees errors before they are serialized.
"use strict";

const { AsyncLocalStorage } = require("node:async_hooks");
const { onHandledRejection, reportCrash } = require("./crashes.cjs");
const { before, report, safely } = require("./events.cjs");
const { failuresOf, membersOf } = require("./failures.cjs");
const { relativePath } = require("./frames.cjs");
const { Attempt, context, createNamer, isSelected, markRunnerProcess, reportRunner } = require("./tests.cjs");

/**
 * A test, a suite or a file.
 * @typedef {object} Task
 * @property {string} name
 * @property {string} mode
 * @property {Task[]} [tasks]
 * @property {string} [filepath]
 * @property {string} [projectName]
 * @property {{ state: string, errors?: { stack?: string, message?: string }[] }} [result]
 * @property {{ signal?: AbortSignal }} [context]
 *
 * The state of a running test or suite.
 * @typedef {object} Progress
 * @property {Task} [task]
 * @property {InstanceType<typeof Attempt>} [attempt]
 * @property {number} errorCount The number of errors from earlier attempts.
 * @property {{ key: unknown, failures: import("./failures.cjs").Failure[] }[]} thrown
 */

/** @type {Record<string, import("./failures.cjs").Phase | undefined>} */
const PHASES = {
  "suite.beforeAll": "setup",
  "test.beforeEach": "setup",
  "test.callback": "call",
  "test.afterEach": "teardown",
  "test.cleanup": "teardown",
  "suite.afterAll": "teardown",
  "suite.cleanup": "teardown",
};

/**
 * The selected tests that have not ended yet.
 * @type {WeakMap<Task, string>}
 */
const names = new WeakMap();
/** @type {AsyncLocalStorage<Progress>} */
const current = new AsyncLocalStorage();

/**
 * Returns what an error has in common with its serialized copy.
 * @param {any} error
 */
function keyOf(error) {
  return error?.stack ?? error?.message ?? String(error);
}

/**
 * Names the selected tests, and skips the others.
 * @param {Task} suite
 * @param {string[]} titles
 * @param {ReturnType<typeof createNamer>} nameOf
 */
function select(suite, titles, nameOf) {
  for (const task of suite.tasks ?? []) {
    if (task.tasks) {
      select(task, [...titles, task.name], nameOf);
      continue;
    }
    const name = nameOf([...titles, task.name]);
    if (isSelected(name)) names.set(task, name);
    else task.mode = "skip";
  }
}

/**
 * Describes the errors that Vitest holds for the current attempt, from the originals where possible.
 * @param {Progress} progress
 * @param {import("./failures.cjs").Phase} phase The phase of an error that no phase threw.
 */
function takeFailures(progress, phase) {
  const errors = progress.task?.result?.errors?.slice(progress.errorCount) ?? [];
  const thrown = progress.thrown.splice(0);
  progress.errorCount += errors.length;
  return errors.flatMap((error) => {
    const original = thrown.find(({ key }) => key === keyOf(error));
    return original?.failures ?? failuresOf(error, phase);
  });
}

/**
 * @param {Progress} progress
 * @param {unknown} thrown
 * @param {import("./failures.cjs").Phase} phase
 * @param {string} [type]
 */
function recordThrown(progress, thrown, phase, type) {
  for (const error of membersOf(thrown)) {
    // Vitest aborts a test's signal with the error of its timeout. A suite has no signal.
    const reason = progress.task?.context?.signal?.reason;
    const isTimeout = error === reason || error?.constructor?.name === "HookTimeoutError";
    const failures = failuresOf(error, phase, error && isTimeout ? "TimeoutError" : type);
    progress.thrown.push({ key: keyOf(error), failures });
  }
}

/** @param {Task} test */
function beginAttempt(test) {
  const progress = current.getStore();
  const name = names.get(test);
  if (!progress || name === undefined) return;
  if (progress.attempt) endAttempt(progress, progress.attempt);
  progress.attempt = new Attempt(name);
  progress.attempt.enter("setup");
}

/**
 * @param {Progress} progress
 * @param {InstanceType<typeof Attempt>} attempt
 */
function endAttempt(progress, attempt) {
  const state = progress.task?.result?.state;
  attempt.failures = takeFailures(progress, "call");
  // Before a retry, the state is `run` again.
  const hasFailed = state === "fail" || (state === "run" && attempt.failures.length > 0);
  attempt.end(hasFailed ? "failed" : state === "skip" ? "skipped" : "passed");
}

/**
 * Reports the tests that a task did not run.
 * @param {Task} task
 */
function endRemainingTests(task) {
  const name = names.get(task);
  names.delete(task);
  if (name !== undefined) new Attempt(name).end("skipped");
  task.tasks?.forEach(endRemainingTests);
}

/** @param {Progress} progress */
function endTask(progress) {
  const { task, attempt } = progress;
  if (!task) return;
  if (attempt) {
    endAttempt(progress, attempt);
    names.delete(task);
  }
  const failures = takeFailures(progress, "setup");
  if (failures.length > 0) report("crash", { failures });
  endRemainingTests(task);
}

/**
 * Runs one step of the runner, which Vitest calls a span.
 * @param {string} span
 * @param {() => unknown} step
 */
function observe(span, step) {
  if (span === "run.test" || span === "run.suite" || span === "run.spec") return observeTask(step);
  const phase = PHASES[span];
  const progress = current.getStore();
  return phase && progress ? observePhase(progress, phase, step) : step();
}

/** @param {() => unknown} step */
async function observeTask(step) {
  /** @type {Progress} */
  const progress = { errorCount: 0, thrown: [] };
  try {
    return await current.run(progress, step);
  } finally {
    safely(() => endTask(progress));
  }
}

/**
 * @param {Progress} progress
 * @param {import("./failures.cjs").Phase} phase
 * @param {() => unknown} step
 */
async function observePhase(progress, phase, step) {
  progress.attempt?.enter(phase);
  try {
    return await context.run(progress.attempt, step);
  } catch (error) {
    safely(() => recordThrown(progress, error, phase));
    throw error;
  }
}

/** @param {Task} task */
function beginTask(task) {
  const progress = current.getStore();
  if (!progress) return;
  progress.task = task;
  if (!task.filepath) return;
  reportRunner("vitest");
  // Several projects may run the same file.
  select(task, [...(task.projectName ? [task.projectName] : []), relativePath(task.filepath)], createNamer());
}

/** @param {any} runner */
function adapt(runner) {
  const { trace, onAfterTryTask } = runner;
  if (typeof trace !== "function") return;
  runner.trace = (/** @type {string} */ span, /** @type {unknown[]} */ ...rest) =>
    observe(span, () => trace.call(runner, span, ...rest));
  before(runner, "onBeforeRunSuite", (_, suite) => beginTask(suite));
  before(runner, "onBeforeRunTask", (_, test) => beginTask(test));
  before(runner, "onBeforeTryTask", (_, test) => beginAttempt(test));
  // This callback checks `expect.assertions`, and throws a plain `Error`.
  runner.onAfterTryTask = async (/** @type {unknown[]} */ ...args) => {
    try {
      return await onAfterTryTask?.apply(runner, args);
    } catch (error) {
      const progress = current.getStore();
      if (progress) safely(() => recordThrown(progress, error, "call", "AssertionError"));
      throw error;
    }
  };
}

/** Reports the errors that fail the run. Vitest ignores those for which the user has a handler. */
function watchUncaughtErrors() {
  process.on("uncaughtExceptionMonitor", (error) => {
    if (process.listenerCount("uncaughtException") === 1) reportCrash(error);
  });
  onHandledRejection((error) => {
    if (process.listenerCount("unhandledRejection") === 1) reportCrash(error);
  });
}

function install() {
  if (/\/vitest(\.mjs)?$/.test(process.argv[1] ?? "")) markRunnerProcess();
  if (!process.env.VITEST) return;
  // The runner is private to an ES module, and only the configuration could name another one. But
  // Vitest defines the property `moduleRunner` on every runner, which reveals it.
  let isWatching = false;
  Object.defineProperty = new Proxy(Object.defineProperty, {
    apply(define, receiver, args) {
      if (args[1] === "moduleRunner" && typeof args[0]?.importFile === "function") {
        safely(() => adapt(args[0]));
        if (!isWatching) watchUncaughtErrors();
        isWatching = true;
      }
      return Reflect.apply(define, receiver, args);
    },
  });
}

module.exports = { install };
