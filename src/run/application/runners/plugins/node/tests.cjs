// @ts-check
// What the adapters of all runners share: names, the selection, and the tests that are running.
"use strict";

const { AsyncLocalStorage } = require("node:async_hooks");
const { readFileSync } = require("node:fs");
const { report, safely } = require("./events.cjs");
const { forgetResponses } = require("./http-statuses.cjs");
const { forgetCurrentTest } = require("./socket-errors.cjs");

/**
 * @typedef {import("./failures.cjs").Failure} Failure
 * @typedef {import("./failures.cjs").Phase} Phase
 */

const SEPARATOR = " > ";

const selectionPath = process.env.ELENCHUS_TEST_SELECTION;
const selection = selectionPath ? safely(() => new Set(readFileSync(selectionPath, "utf8").split("\n"))) : undefined;

/** @type {Set<Attempt>} */
const running = new Set();
/** @type {AsyncLocalStorage<Attempt | undefined>} */
const context = new AsyncLocalStorage();
let isRunnerProcess = false;
let isRunnerReported = false;

/** One run of one test. */
class Attempt {
  /** @type {Phase | undefined} */
  phase;
  /** @type {Failure[]} */
  failures = [];

  /**
   * @param {string} name
   * @param {Attempt} [parent] The test of which this is a subtest.
   */
  constructor(name, parent) {
    this.name = name;
    this.parent = parent;
  }

  /** @param {Phase} phase */
  enter(phase) {
    if (phase === this.phase) return;
    this.phase = phase;
    running.add(this);
    report("phase", { test: this.name, phase });
  }

  /** @param {"passed" | "failed" | "skipped"} outcome */
  end(outcome) {
    running.delete(this);
    if (running.size === 0) {
      forgetCurrentTest();
      forgetResponses();
    }
    report("end", { test: this.name, outcome, failures: outcome === "failed" ? this.failures : [] });
  }

  /**
   * Makes a function run as part of this test. A proxy keeps its `length`, which runners read.
   * @template {Function} F
   * @param {F} body
   * @param {Phase} [phase] The phase that the function begins.
   * @returns {F}
   */
  bind(body, phase) {
    return new Proxy(body, {
      apply: (target, receiver, args) => {
        if (phase) this.enter(phase);
        return context.run(this, Reflect.apply, target, receiver, args);
      },
    });
  }
}

/** Returns a function that names tests. It numbers equal names, so call it in a stable order. */
function createNamer() {
  /** @type {Map<string, number>} */
  const counts = new Map();
  return (/** @type {string[]} */ titles) => {
    const name = titles.join(SEPARATOR).replace(/[\r\n]/g, " ");
    const count = (counts.get(name) ?? 0) + 1;
    counts.set(name, count);
    return count === 1 ? name : `${name} #${count}`;
  };
}

/** @param {string} name */
function isSelected(name) {
  return !selection || selection.has(name);
}

/** @param {string} name */
function hasSelectedSubtest(name) {
  return [...(selection ?? [])].some((selected) => selected.startsWith(name + SEPARATOR));
}

/** Makes the calls outside tests count as set-up, as in the process that runs a global set-up. */
function markRunnerProcess() {
  isRunnerProcess = true;
}

/** @param {string} name */
function reportRunner(name) {
  if (!isRunnerReported) report("runner", { name });
  isRunnerReported = true;
  markRunnerProcess();
}

/**
 * Returns the test and the phase that are executing now, as far as they are known.
 * @returns {{ test?: string, phase?: Phase }}
 */
function currentCaller() {
  if (running.size === 0) return isRunnerProcess ? { phase: "setup" } : {};
  const attempts = [...running];
  const innermost = attempts.filter((attempt) => !attempts.some((other) => other.parent === attempt));
  // A socket's callbacks keep the context of the test that opened it, so the context only decides
  // between concurrent tests.
  const attempt = innermost.length === 1 ? innermost[0] : innermost.find((it) => it === context.getStore());
  return { test: attempt?.name, phase: attempt?.phase };
}

module.exports = {
  Attempt,
  context,
  createNamer,
  currentCaller,
  hasSelectedSubtest,
  isSelected,
  markRunnerProcess,
  reportRunner,
};
