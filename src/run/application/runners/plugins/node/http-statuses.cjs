// @ts-check
// Finds the HTTP status of 500 or more that a failed assertion is about.
"use strict";

const { subscribe } = require("node:diagnostics_channel");

/**
 * The server errors that `fetch` and `node:http` have received since the last test ended.
 * @type {Set<number>}
 */
const received = new Set();

/** @param {number} status */
function isServerError(status) {
  return Number.isInteger(status) && status >= 500 && status < 600;
}

/** @param {number} status */
function isSuccess(status) {
  return status >= 200 && status < 210;
}

/**
 * Returns the numbers that an assertion compared. A response stands for its status.
 * @param {Record<string, any>} assertion
 */
function comparedBy(assertion) {
  const { actual, expected } = assertion.matcherResult ?? assertion;
  const values = [actual, expected].flat().map((value) => value?.status ?? value?.statusCode ?? value);
  // Vitest turns the values into text when it serializes an error.
  return values.filter((value) => typeof value === "number" || typeof value === "string").map(Number);
}

/**
 * @param {Record<string, any>} assertion
 * @param {string} message
 */
function httpStatusOf(assertion, message) {
  const compared = comparedBy(assertion);
  // Without a success on the other side, 500 may be an amount.
  const comparedStatus = compared.some(isSuccess) ? compared.find(isServerError) : undefined;
  return comparedStatus ?? [...received].find((status) => message.includes(String(status)));
}

function forgetResponses() {
  received.clear();
}

function install() {
  for (const channel of ["http.client.response.finish", "undici:request:headers"]) {
    subscribe(channel, (/** @type {any} */ event) => {
      const status = event?.response?.statusCode;
      if (isServerError(status)) received.add(status);
    });
  }
}

module.exports = { forgetResponses, httpStatusOf, install };
