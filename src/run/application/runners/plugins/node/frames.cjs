// @ts-check
// Finds the places of the project's own code in a stack.
"use strict";

const { realpathSync } = require("node:fs");
const { isAbsolute, relative } = require("node:path");
const { fileURLToPath } = require("node:url");
const { safely } = require("./events.cjs");

const MAX_FRAMES = 12;
// An ORM puts dozens of frames between the application and the socket.
const MAX_DEPTH = 100;

// A test may replace the global.
const NativeError = Error;
const project = process.env.ELENCHUS_PROJECT ?? process.cwd();
// Node.js resolves symbolic links in the paths of modules.
const root = safely(() => realpathSync(project)) ?? project;

/** @type {Map<string, string | undefined>} */
const projectPaths = new Map();
/** @type {Map<string, string[]>} */
const sourcePlaces = new Map();

/** @param {string} file An absolute path or a file URL. */
function relativePath(file) {
  return relative(root, file.startsWith("file:") ? fileURLToPath(file) : file);
}

/**
 * Returns the relative path of a file, if it is the project's own code.
 * @param {string} file
 */
function projectPath(file) {
  if (!projectPaths.has(file)) {
    const isFile = isAbsolute(file) || file.startsWith("file:");
    const path = isFile && !file.startsWith(__dirname) ? relativePath(file) : undefined;
    const isOwn = path && !/^\.\.\/|(^|\/)(node_modules|\.yarn)\//.test(path);
    projectPaths.set(file, isOwn ? path : undefined);
  }
  return projectPaths.get(file);
}

/**
 * Returns the project's places in the text of a stack trace.
 * @param {string} trace
 */
function framesInTrace(trace) {
  const places = trace.matchAll(/^\s+at (?:async )?(?:.*? \()??((?:file:)?\/.*):(\d+):\d+\)?$/gm);
  const frames = [...places].flatMap(([, file, line]) => {
    const path = projectPath(file);
    return path ? [`${path}:${line}`] : [];
  });
  return frames.slice(0, MAX_FRAMES);
}

/**
 * Captures the current stack. This is cheap, because V8 formats it only when it is read.
 * @returns {{ stack?: unknown }}
 */
function captureStack() {
  const holder = {};
  const limit = NativeError.stackTraceLimit;
  NativeError.stackTraceLimit = MAX_DEPTH;
  NativeError.captureStackTrace(holder, captureStack);
  NativeError.stackTraceLimit = limit;
  return holder;
}

/** @param {{ stack?: unknown }} holder */
function sitesOf(holder) {
  const format = NativeError.prepareStackTrace;
  try {
    NativeError.prepareStackTrace = (_, callSites) => callSites;
    return /** @type {NodeJS.CallSite[]} */ (holder.stack);
  } finally {
    NativeError.prepareStackTrace = format;
  }
}

/**
 * Returns the project's places in a captured stack, including the callers that await it.
 * @param {{ stack?: unknown }} holder
 */
function framesInStack(holder) {
  const places = sitesOf(holder).flatMap((site) => sourcePlace(site, NativeError.prepareStackTrace));
  return places.slice(0, MAX_FRAMES);
}

/**
 * Returns the innermost installed package in a captured stack, unless the project's own code is further in.
 * @param {{ stack?: unknown }} holder
 */
function libraryInStack(holder) {
  const files = sitesOf(holder).map((site) => site.getFileName() ?? "");
  const innermost = files.find((file) => file.includes("/node_modules/") || projectPath(file));
  return /.*\/node_modules\/((@[^/]+\/)?[^/]+)/.exec(innermost ?? "")?.[1];
}

/**
 * Translates a call site with the formatter through which the runner applies its source maps.
 * @param {NodeJS.CallSite} site
 * @param {typeof Error.prepareStackTrace | undefined} format
 */
function sourcePlace(site, format) {
  const file = site.getFileName();
  if (!file || !projectPath(file)) return [];
  const generated = `${file}:${site.getLineNumber()}:${site.getColumnNumber()}`;
  let place = sourcePlaces.get(generated);
  if (!place) {
    place = framesInTrace(format ? String(format(new NativeError(), [site])) : ` at ${generated}`);
    sourcePlaces.set(generated, place);
  }
  return place;
}

module.exports = { MAX_FRAMES, captureStack, framesInStack, framesInTrace, libraryInStack, relativePath };
