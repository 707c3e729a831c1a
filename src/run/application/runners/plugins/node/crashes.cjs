// @ts-check
// Reports errors outside any test. It adds no handler, so the process dies as it would have.
"use strict";

const { before, report, safely } = require("./events.cjs");
const { failuresOf, isDescribed } = require("./failures.cjs");

const MAX_HANDLED = 16;

/**
 * Uncaught errors that a handler received. The handler may recover, or blame a test.
 * @type {unknown[]}
 */
const handled = [];

/**
 * @param {unknown} error
 * @param {import("./failures.cjs").Phase} [phase]
 * @param {string} [type]
 */
function reportCrash(error, phase, type) {
  safely(() => report("crash", { failures: failuresOf(error, phase, type) }));
}

/**
 * Reports an error at exit, if the process fails and no other event has described the error.
 * @param {unknown} error
 */
function reportIfProcessFails(error) {
  if (!handled.includes(error)) handled.push(error);
  if (handled.length > MAX_HANDLED) handled.shift();
}

/**
 * Observes the rejections that a runner's handler receives. A listener would not do: Vitest ignores
 * them if it is not the only one.
 * @param {(error: unknown) => void} observer
 */
function onHandledRejection(observer) {
  before(process, "emit", (_, event, error) => {
    if (event === "unhandledRejection" && process.listenerCount(event) > 0) observer(error);
  });
}

function install() {
  process.on("uncaughtExceptionMonitor", (error) => {
    const isFatal = process.listenerCount("uncaughtException") === 0 && !process.hasUncaughtExceptionCaptureCallback();
    if (isFatal) reportCrash(error);
    else reportIfProcessFails(error);
  });
  process.on("exit", (code) => {
    if (!code && !process.exitCode) return;
    for (const error of handled) if (!isDescribed(error)) reportCrash(error);
  });
}

module.exports = { install, onHandledRejection, reportCrash, reportIfProcessFails };
