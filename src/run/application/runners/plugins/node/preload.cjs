// @ts-check
// The entry of the plugin for Node.js, loaded into every process by `--require` in NODE_OPTIONS.
// docs/internals/test-runners.md specifies the events. The code runs on Node.js 18 and later.
"use strict";

/**
 * Returns the options without this file, which a process under the permission model may not read.
 * @param {string} options
 */
function withoutPlugin(options) {
  return options.replace(/--require "[^"]*\/node\/preload\.cjs" ?/, "");
}

/** @param {unknown} args */
function asksForPermissions(args) {
  return Array.isArray(args) && (args.includes("--permission") || args.includes("--experimental-permission"));
}

/** Keeps the plugin out of the children that it would crash. */
function spareRestrictedChildren() {
  const { before } = require("./events.cjs");
  const children = /** @type {any} */ (require("node:child_process"));
  before(children.ChildProcess.prototype, "spawn", (_, options) => {
    if (!asksForPermissions(options.args)) return;
    options.envPairs = options.envPairs.map((/** @type {string} */ pair) =>
      pair.startsWith("NODE_OPTIONS=") ? withoutPlugin(pair) : pair,
    );
  });
  for (const name of ["execFileSync", "spawnSync"]) {
    children[name] = new Proxy(children[name], {
      apply(run, receiver, args) {
        const [file, list, options] = args;
        const env = asksForPermissions(list) ? (options?.env ?? process.env) : undefined;
        if (typeof env?.NODE_OPTIONS !== "string") return Reflect.apply(run, receiver, args);
        return run(file, list, { ...options, env: { ...env, NODE_OPTIONS: withoutPlugin(env.NODE_OPTIONS) } });
      },
    });
  }
}

if (process.env.ELENCHUS_TEST_EVENTS) {
  const { safely } = require("./events.cjs");
  safely(require("./sockets.cjs").install);
  safely(require("./http-statuses.cjs").install);
  safely(() => require("./timer-errors.cjs").watchTraces(globalThis));
  safely(require("./crashes.cjs").install);
  safely(require("./node-test.cjs").install);
  safely(require("./jest.cjs").install);
  safely(require("./vitest.cjs").install);
  safely(spareRestrictedChildren);
}
