// @ts-check
// The entry of the plugin for Node.js, loaded into every process by `--require` in NODE_OPTIONS.
// docs/internals/test-runners.md specifies the events. The code runs on Node.js 18 and later.
"use strict";

if (process.env.ELENCHUS_TEST_EVENTS) {
  const { safely } = require("./events.cjs");
  safely(require("./sockets.cjs").install);
  safely(require("./crashes.cjs").install);
  safely(require("./node-test.cjs").install);
  safely(require("./jest.cjs").install);
  safely(require("./vitest.cjs").install);
}
