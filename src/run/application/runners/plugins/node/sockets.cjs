// @ts-check
// Observes outgoing connections: reports who writes to them, and notices when they break.
"use strict";

const { createHook, executionAsyncResource } = require("node:async_hooks");
const { subscribe } = require("node:diagnostics_channel");
const { Socket } = require("node:net");
const { before, report, safely } = require("./events.cjs");
const { MAX_FRAMES, captureStack, framesInStack, libraryInStack } = require("./frames.cjs");
const { dispatchSocketFailure } = require("./socket-errors.cjs");
const { currentCaller } = require("./tests.cjs");

/** @type {WeakMap<Socket, { isBroken?: boolean, lastSend?: string, request?: object }>} */
const connections = new WeakMap();
/**
 * The stacks that scheduled the pending `nextTick` and `setImmediate` callbacks.
 * @type {WeakMap<object, { type: string, stack: { stack?: unknown } }>}
 */
const origins = new WeakMap();
/**
 * The stacks that created HTTP requests. `fetch` and `node:http` write them later, once they have a connection.
 * @type {WeakMap<object, { stack?: unknown }>}
 */
const requests = new WeakMap();

const originHook = createHook({
  init(_id, type, _trigger, resource) {
    if (type !== "TickObject" && type !== "Immediate") return;
    try {
      origins.set(resource, { type, stack: captureStack() });
    } catch {
      // An exception in an async hook would end the process.
    }
  },
  trackPromises: false,
});

/**
 * Returns the state of an outgoing connection. Pipes and accepted connections have none.
 * @param {Socket} socket
 */
function connectionOf(socket) {
  // A driver that upgrades a connection to TLS never calls `connect` on the new socket.
  if ("encrypted" in socket && !("server" in socket && socket.server) && !connections.has(socket)) {
    connections.set(socket, {});
  }
  return connections.get(socket);
}

/**
 * Returns the project's places that caused the current write.
 * @param {{ stack?: unknown }} stack
 * @param {number} chunks
 */
function senderFrames(stack, chunks) {
  const frames = framesInStack(stack);
  const origin = origins.get(executionAsyncResource());
  // Drivers use `setImmediate` to batch the commands of several callers, and only the first is known.
  if (!origin || (origin.type === "Immediate" && (frames.length > 0 || chunks > 1))) return frames;
  // A pool hands out a connection on the next tick, where the stack may have just a wrapper around the driver.
  return [...frames, ...framesInStack(origin.stack)].slice(0, MAX_FRAMES);
}

/**
 * @param {Socket} socket
 * @param {number} chunks
 */
function reportSend(socket, chunks) {
  const connection = connectionOf(socket);
  if (!connection) return;
  // `node:http` keeps the current request in its socket.
  const request = requests.get(connection.request ?? Reflect.get(socket, "_httpMessage"));
  const creator = request ? framesInStack(request) : [];
  const stack = request && creator.length > 0 ? request : captureStack();
  const frames = creator.length > 0 ? creator : senderFrames(stack, chunks);
  const send = { ...currentCaller(), ...(frames.length > 0 && { frames, library: libraryInStack(stack) }) };
  const reportIfNew = () => {
    const port = socket.localPort;
    const text = JSON.stringify([port, send]);
    if (port && text !== connection.lastSend) report("send", { port, ...send });
    connection.lastSend = text;
  };
  // The port is known once the socket is connected. Node.js holds the bytes back until then.
  if (socket.connecting) socket.prependOnceListener("connect", reportIfNew);
  else reportIfNew();
}

/**
 * Tells whether an event means that the socket failed, or that its peer closed it first.
 * @param {Socket} socket
 * @param {string | symbol} event
 */
function isFailure(socket, event) {
  if (event !== "error" && event !== "end" && event !== "close") return false;
  const connection = connectionOf(socket);
  if (!connection) return false;
  connection.isBroken ||= event === "error" || (event === "end" && !socket.writableEnded);
  return connection.isBroken;
}

function observeRequests() {
  for (const channel of ["http.client.request.created", "undici:request:create"]) {
    subscribe(channel, (/** @type {any} */ event) => safely(() => requests.set(event.request, captureStack())));
  }
  subscribe("undici:client:sendHeaders", (/** @type {any} */ event) => {
    const connection = connections.get(event?.socket);
    if (connection) connection.request = event.request;
  });
}

function install() {
  observeRequests();
  before(Socket.prototype, "connect", (socket) => {
    connections.set(socket, {});
    // Processes that open no connection do not pay for this hook.
    originHook.enable();
  });
  before(Socket.prototype, "_write", (socket) => reportSend(socket, 1));
  before(Socket.prototype, "_writev", (socket, chunks) => reportSend(socket, chunks.length));

  const parent = Object.getPrototypeOf(Socket.prototype);
  Socket.prototype.emit = function (/** @type {string | symbol} */ event, /** @type {unknown[]} */ ...args) {
    if (!isFailure(this, event)) return parent.emit.call(this, event, ...args);
    return dispatchSocketFailure(parent.emit.bind(this, event, ...args), args[0]);
  };
}

module.exports = { install };
